//! The path validation of AWS-LC, for which aws-lc-rs has no safe interface.

#![allow(unsafe_code)]

use std::{
    ffi::{CStr, c_int, c_long, c_uint, c_ulong},
    iter,
    ptr::{self, NonNull},
};

use aws_lc_sys as sys;
use rustls::{
    CertificateError, Error,
    pki_types::{CertificateDer, UnixTime},
};

use crate::refusal::refused;

/// As in Go, a trusted CA need not be self-signed, and policy constraints are enforced.
const FLAGS: c_int = sys::X509_V_FLAG_PARTIAL_CHAIN | sys::X509_V_FLAG_POLICY_CHECK;

/// An object of AWS-LC, with the function that frees it.
struct Owned<T>(NonNull<T>, unsafe extern "C" fn(*mut T));

impl<T> Owned<T> {
    /// # Safety
    /// `object` is null, or may be passed to `free` once, and nobody else does that.
    unsafe fn new(object: *mut T, free: unsafe extern "C" fn(*mut T)) -> Result<Self, Error> {
        let object = NonNull::new(object).ok_or(CertificateError::BadEncoding)?;
        Ok(Self(object, free))
    }

    fn get(&self) -> *mut T {
        self.0.as_ptr()
    }
}

impl<T> Drop for Owned<T> {
    fn drop(&mut self) {
        // SAFETY: the condition of `new`.
        unsafe { (self.1)(self.get()) }
    }
}

/// Returns a chain from `leaf` to `root`, with valid signatures, dates, and constraints of names,
/// lengths and policies. Key usages and host names are not checked.
pub(crate) fn find_chain<'a>(
    leaf: &'a CertificateDer<'a>,
    intermediates: &'a [CertificateDer<'a>],
    root: &'a CertificateDer<'a>,
    now: UnixTime,
) -> Result<Vec<&'a CertificateDer<'a>>, Error> {
    let given: Vec<_> = [leaf, root].into_iter().chain(intermediates).collect();
    let parsed: Result<Vec<_>, _> = given.iter().map(|der| parse(der)).collect();
    let now = i64::try_from(now.as_secs()).unwrap_or(i64::MAX);
    let positions = parsed.and_then(|parsed| verify(&parsed, now));
    // SAFETY: it has no conditions. Failures stay in a queue of this thread until then.
    unsafe { sys::ERR_clear_error() };
    Ok(positions?.into_iter().map(|at| given[at]).collect())
}

fn parse(der: &[u8]) -> Result<Owned<sys::X509>, Error> {
    let length = c_long::try_from(der.len()).map_err(|_| CertificateError::BadEncoding)?;
    // SAFETY: `length` bytes are readable. The result is a new object with a copy of them.
    unsafe {
        let parsed = sys::d2i_X509(ptr::null_mut(), &mut der.as_ptr(), length);
        Owned::new(parsed, sys::X509_free)
    }
}

/// `certs` are the leaf, the root, and the intermediates. Returns the positions of the chain in it.
fn verify(certs: &[Owned<sys::X509>], now: i64) -> Result<Vec<usize>, Error> {
    let [leaf, root, intermediates @ ..] = certs else {
        return Err(CertificateError::UnknownIssuer.into());
    };
    // SAFETY: all pointers are those of living objects, which only this thread knows. The stack and
    // the context borrow the certificates, and the context borrows the store and the stack; it is
    // dropped first. `OPENSSL_sk_free` does not free the elements. The chain belongs to the context.
    unsafe {
        let store = Owned::new(sys::X509_STORE_new(), sys::X509_STORE_free)?;
        let stack = Owned::new(sys::OPENSSL_sk_new_null(), sys::OPENSSL_sk_free)?;
        let context = Owned::new(sys::X509_STORE_CTX_new(), sys::X509_STORE_CTX_free)?;
        let context = context.get();
        let push =
            |cert: &Owned<sys::X509>| sys::OPENSSL_sk_push(stack.get(), cert.get().cast()) != 0;
        let is_ready = intermediates.iter().all(push)
            && sys::X509_STORE_add_cert(store.get(), root.get()) == 1
            && sys::X509_STORE_CTX_init(context, store.get(), leaf.get(), stack.get().cast()) == 1
            && configure(sys::X509_STORE_CTX_get0_param(context), now);
        if !is_ready || sys::X509_verify_cert(context) != 1 {
            return Err(error(sys::X509_STORE_CTX_get_error(context)));
        }
        let chain = sys::X509_STORE_CTX_get0_chain(context).cast();
        let position = |link| {
            let link = sys::OPENSSL_sk_value(chain, link).cast();
            certs
                .iter()
                .position(|it| sys::X509_cmp(it.get(), link) == 0)
        };
        let links = (1..sys::OPENSSL_sk_num(chain)).map(position);
        let positions: Option<Vec<_>> = iter::once(Some(0)).chain(links).collect();
        positions.ok_or(CertificateError::UnknownIssuer.into())
    }
}

/// # Safety
/// `parameters` is valid, and nobody else uses it meanwhile.
unsafe fn configure(parameters: *mut sys::X509_VERIFY_PARAM, now: i64) -> bool {
    // Go does not apply constraints of host names to the common name.
    let host_flags = sys::X509_CHECK_FLAG_NEVER_CHECK_SUBJECT as c_uint;
    // SAFETY: the condition of this function.
    unsafe {
        sys::X509_VERIFY_PARAM_set_time_posix(parameters, now);
        sys::X509_VERIFY_PARAM_set_hostflags(parameters, host_flags);
        sys::X509_VERIFY_PARAM_set_flags(parameters, FLAGS as c_ulong) == 1
    }
}

fn error(code: c_int) -> Error {
    match code {
        sys::X509_V_OK
        | sys::X509_V_ERR_CERT_SIGNATURE_FAILURE
        | sys::X509_V_ERR_SELF_SIGNED_CERT_IN_CHAIN
        | sys::X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT
        | sys::X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT_LOCALLY => {
            CertificateError::UnknownIssuer.into()
        }
        sys::X509_V_ERR_DEPTH_ZERO_SELF_SIGNED_CERT => refused(
            "certificate signed by unknown authority: it is self-signed, or has the same subject as \
             its CA",
        ),
        sys::X509_V_ERR_CERT_HAS_EXPIRED | sys::X509_V_ERR_CERT_NOT_YET_VALID => {
            refused("a CA of the certificate has expired or is not yet valid")
        }
        sys::X509_V_ERR_INVALID_CA => refused("the issuer of a certificate is not a CA"),
        code => {
            // SAFETY: each code has a static text that ends with a zero.
            let text = unsafe { CStr::from_ptr(sys::X509_verify_cert_error_string(code.into())) };
            refused(text.to_string_lossy())
        }
    }
}
