//! The Auth service: users, roles and permissions (docs/etcd/api.md §8).
//!
//! The permission of the caller is checked before the request is validated.

use quorate_auth::Passwords;
use quorate_core::{
    Command, Valid,
    auth::{AuthError, AuthRequest, Author, Credential, Permission},
    kv::KeyRange,
};
use quorate_proto::{
    authpb, core_requests, core_responses,
    etcdserverpb::{auth_server::Auth, *},
};
use quorate_snapshot::NAME_BYTES_MAX;
use tonic::{Request, Response, Status};

use super::{audit, caller::Caller, context::Context, errors::ApiError, login, metadata};

pub(super) struct AuthService(Context);

#[tonic::async_trait]
impl Auth for AuthService {
    async fn auth_enable(
        &self,
        request: Request<AuthEnableRequest>,
    ) -> Result<Response<AuthEnableResponse>, Status> {
        let (caller, AuthEnableRequest {}) = self.open(request)?;
        let header = self.change(&caller, AuthRequest::Enable).await?;
        Ok(Response::new(AuthEnableResponse { header }))
    }

    async fn auth_disable(
        &self,
        request: Request<AuthDisableRequest>,
    ) -> Result<Response<AuthDisableResponse>, Status> {
        let (caller, AuthDisableRequest {}) = self.open(request)?;
        let header = self.change(&caller, AuthRequest::Disable).await?;
        Ok(Response::new(AuthDisableResponse { header }))
    }

    /// Needs no permission, as in etcd 3.7 and later. If there is a token, it must be valid.
    async fn auth_status(
        &self,
        request: Request<AuthStatusRequest>,
    ) -> Result<Response<AuthStatusResponse>, Status> {
        let (caller, AuthStatusRequest {}) = self.open(request)?;
        self.read(&caller, |_| Ok(())).await?;
        let (enabled, auth_revision) =
            (self.0.node).with_state(|state| (state.auth_enabled(), state.auth_revision()));
        Ok(Response::new(AuthStatusResponse {
            header: Some(self.0.header_now()),
            enabled,
            auth_revision,
        }))
    }

    async fn authenticate(
        &self,
        request: Request<AuthenticateRequest>,
    ) -> Result<Response<AuthenticateResponse>, Status> {
        let (_, AuthenticateRequest { name, password }) = self.open(request)?;
        let token = login::token(&self.0, name, password).await?;
        Ok(Response::new(AuthenticateResponse {
            header: Some(self.0.header_now()),
            token,
        }))
    }

    async fn user_add(
        &self,
        request: Request<AuthUserAddRequest>,
    ) -> Result<Response<AuthUserAddResponse>, Status> {
        let (caller, request) = self.open(request)?;
        let header = self.add_user(&caller, request).await?;
        Ok(Response::new(AuthUserAddResponse { header }))
    }

    async fn user_get(
        &self,
        request: Request<AuthUserGetRequest>,
    ) -> Result<Response<AuthUserGetResponse>, Status> {
        let (caller, AuthUserGetRequest { name }) = self.open(request)?;
        audit::about("user", &name);
        let user = |state: &Reading<'_>| {
            state.view.authorize_user(state.author, &name)?;
            Ok(state.view.user(&name)?)
        };
        let user = self.read(&caller, user).await?;
        Ok(Response::new(AuthUserGetResponse {
            header: Some(self.0.header_now()),
            roles: user.roles,
        }))
    }

    async fn user_list(
        &self,
        request: Request<AuthUserListRequest>,
    ) -> Result<Response<AuthUserListResponse>, Status> {
        let (caller, AuthUserListRequest {}) = self.open(request)?;
        let users = |state: &Reading<'_>| {
            state.view.authorize_admin(state.author)?;
            Ok(state.view.users().map(str::to_owned).collect())
        };
        let users = self.read(&caller, users).await?;
        Ok(Response::new(AuthUserListResponse {
            header: Some(self.0.header_now()),
            users,
        }))
    }

    async fn user_delete(
        &self,
        request: Request<AuthUserDeleteRequest>,
    ) -> Result<Response<AuthUserDeleteResponse>, Status> {
        let (caller, AuthUserDeleteRequest { name }) = self.open(request)?;
        let header = self
            .change(&caller, AuthRequest::UserDelete { name })
            .await?;
        Ok(Response::new(AuthUserDeleteResponse { header }))
    }

    async fn user_change_password(
        &self,
        request: Request<AuthUserChangePasswordRequest>,
    ) -> Result<Response<AuthUserChangePasswordResponse>, Status> {
        let (caller, request) = self.open(request)?;
        let header = self.change_password(&caller, request).await?;
        Ok(Response::new(AuthUserChangePasswordResponse { header }))
    }

    async fn user_grant_role(
        &self,
        request: Request<AuthUserGrantRoleRequest>,
    ) -> Result<Response<AuthUserGrantRoleResponse>, Status> {
        let (caller, AuthUserGrantRoleRequest { user, role }) = self.open(request)?;
        let header = self
            .change(&caller, AuthRequest::UserGrantRole { user, role })
            .await?;
        Ok(Response::new(AuthUserGrantRoleResponse { header }))
    }

    async fn user_revoke_role(
        &self,
        request: Request<AuthUserRevokeRoleRequest>,
    ) -> Result<Response<AuthUserRevokeRoleResponse>, Status> {
        let (caller, AuthUserRevokeRoleRequest { name: user, role }) = self.open(request)?;
        let header = self
            .change(&caller, AuthRequest::UserRevokeRole { user, role })
            .await?;
        Ok(Response::new(AuthUserRevokeRoleResponse { header }))
    }

    async fn role_add(
        &self,
        request: Request<AuthRoleAddRequest>,
    ) -> Result<Response<AuthRoleAddResponse>, Status> {
        let (caller, AuthRoleAddRequest { name }) = self.open(request)?;
        let header = self.change(&caller, AuthRequest::RoleAdd { name }).await?;
        Ok(Response::new(AuthRoleAddResponse { header }))
    }

    async fn role_get(
        &self,
        request: Request<AuthRoleGetRequest>,
    ) -> Result<Response<AuthRoleGetResponse>, Status> {
        let (caller, AuthRoleGetRequest { role }) = self.open(request)?;
        audit::about("role", &role);
        let permissions = |state: &Reading<'_>| {
            state.view.authorize_role(state.author, &role)?;
            Ok(state.view.role(&role)?)
        };
        let permissions = self.read(&caller, permissions).await?;
        Ok(Response::new(AuthRoleGetResponse {
            header: Some(self.0.header_now()),
            perm: permissions
                .into_iter()
                .map(core_requests::permission)
                .collect(),
        }))
    }

    async fn role_list(
        &self,
        request: Request<AuthRoleListRequest>,
    ) -> Result<Response<AuthRoleListResponse>, Status> {
        let (caller, AuthRoleListRequest {}) = self.open(request)?;
        let roles = |state: &Reading<'_>| {
            state.view.authorize_admin(state.author)?;
            Ok(state.view.roles().map(str::to_owned).collect())
        };
        let roles = self.read(&caller, roles).await?;
        Ok(Response::new(AuthRoleListResponse {
            header: Some(self.0.header_now()),
            roles,
        }))
    }

    async fn role_delete(
        &self,
        request: Request<AuthRoleDeleteRequest>,
    ) -> Result<Response<AuthRoleDeleteResponse>, Status> {
        let (caller, AuthRoleDeleteRequest { role: name }) = self.open(request)?;
        let header = self
            .change(&caller, AuthRequest::RoleDelete { name })
            .await?;
        Ok(Response::new(AuthRoleDeleteResponse { header }))
    }

    async fn role_grant_permission(
        &self,
        request: Request<AuthRoleGrantPermissionRequest>,
    ) -> Result<Response<AuthRoleGrantPermissionResponse>, Status> {
        let (caller, request) = self.open(request)?;
        let header = self.grant_permission(&caller, request).await?;
        Ok(Response::new(AuthRoleGrantPermissionResponse { header }))
    }

    async fn role_revoke_permission(
        &self,
        request: Request<AuthRoleRevokePermissionRequest>,
    ) -> Result<Response<AuthRoleRevokePermissionResponse>, Status> {
        let (caller, request) = self.open(request)?;
        let change = AuthRequest::RoleRevokePermission {
            role: request.role,
            range: KeyRange::from_wire(request.key, request.range_end),
        };
        let header = self.change(&caller, change).await?;
        Ok(Response::new(AuthRoleRevokePermissionResponse { header }))
    }
}

/// The state that a response is read from, and the caller.
struct Reading<'a> {
    view: &'a quorate_core::View,
    author: &'a Author,
}

impl AuthService {
    pub(super) fn new(context: Context) -> Self {
        Self(context)
    }

    fn open<T>(&self, request: Request<T>) -> Result<(Caller, T), ApiError> {
        let caller = metadata::check(&self.0, &request)?;
        Ok((caller, request.into_inner()))
    }

    /// Reads linearizably.
    async fn read<T>(
        &self,
        caller: &Caller,
        read: impl FnOnce(&Reading<'_>) -> Result<T, ApiError>,
    ) -> Result<T, ApiError> {
        self.0.node.read_barrier().await?;
        let author = self.0.author(caller).await?;
        self.0.node.with_state(|state| {
            read(&Reading {
                view: state,
                author: &author,
            })
        })
    }

    async fn permit(&self, caller: &Caller) -> Result<(), ApiError> {
        let may = |state: &quorate_core::View, author: &Author| Ok(state.authorize_admin(author)?);
        self.0.permit(caller, may).await.map(drop)
    }

    async fn change(
        &self,
        caller: &Caller,
        request: AuthRequest,
    ) -> Result<Option<ResponseHeader>, ApiError> {
        audit::about_auth(&request);
        self.permit(caller).await?;
        // The core accepts longer names, because existing logs may contain them.
        if let AuthRequest::UserAdd { name, .. } | AuthRequest::RoleAdd { name } = &request
            && name.len() > NAME_BYTES_MAX
        {
            return Err(ApiError::NameTooLong);
        }
        let command = Command::Auth(Valid::<AuthRequest>::check(request)?);
        let (revision, _) = self.0.propose(caller, command).await?;
        Ok(Some(self.0.header(revision)))
    }

    /// Hashes the password here, so that it never reaches the log.
    async fn add_user(
        &self,
        caller: &Caller,
        request: AuthUserAddRequest,
    ) -> Result<Option<ResponseHeader>, ApiError> {
        audit::about("user", &request.name);
        self.permit(caller).await?;
        let has_no_password = request.options.is_some_and(|options| options.no_password);
        let credential = match has_no_password {
            true => Credential::NoPassword,
            false => Credential::PasswordHash(
                self.hash(request.password, &request.hashed_password)
                    .await?,
            ),
        };
        let name = request.name;
        self.change(caller, AuthRequest::UserAdd { name, credential })
            .await
    }

    /// As in etcd, an empty password disables logins with a password.
    async fn change_password(
        &self,
        caller: &Caller,
        request: AuthUserChangePasswordRequest,
    ) -> Result<Option<ResponseHeader>, ApiError> {
        audit::about("user", &request.name);
        self.permit(caller).await?;
        if request.name == "root"
            && let Some(member) = self.0.node.member_with_root_password_file().await
        {
            return Err(ApiError::RootPasswordInFile(member.into()));
        }
        let password_hash = match request.password.is_empty() && request.hashed_password.is_empty()
        {
            true => String::new(),
            false => {
                self.hash(request.password, &request.hashed_password)
                    .await?
            }
        };
        let change = AuthRequest::UserChangePassword {
            name: request.name,
            password_hash,
        };
        self.change(caller, change).await
    }

    /// Returns the hash to store. As in etcd, a password takes precedence over a hash that the client has made.
    async fn hash(&self, password: String, hashed: &str) -> Result<String, ApiError> {
        match password.is_empty() && !hashed.is_empty() {
            true => Ok(Passwords::decode_hash(hashed)?),
            false => Ok(self.0.node.auth().passwords.hash(password).await?),
        }
    }

    async fn grant_permission(
        &self,
        caller: &Caller,
        request: AuthRoleGrantPermissionRequest,
    ) -> Result<Option<ResponseHeader>, ApiError> {
        let given = request.perm.ok_or(ApiError::PermissionNotGiven);
        let permission = given.and_then(permission_from_wire);
        if permission.is_err() {
            audit::about("role", &request.name);
            self.permit(caller).await?;
        }
        let change = AuthRequest::RoleGrantPermission {
            role: request.name,
            permission: permission?,
        };
        self.change(caller, change).await
    }
}

/// An undefined type of permission is rejected. etcd stores it as a permission that allows nothing.
fn permission_from_wire(permission: authpb::Permission) -> Result<Permission, ApiError> {
    let permission = core_responses::permission(permission);
    permission.ok_or_else(|| AuthError::InvalidAuthManagement.into())
}
