//! Peer URLs behind nginx and HAProxy. etcd works through a proxy that forwards HTTP/1.1, and Quorate does not.

use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
};

use super::{Etcd, LIMIT, assert_all_kept, assert_untouched, doctor::doctor, start_with, switch};
use crate::{
    harness::{
        Member, Observed as _, Port, Process, QUORATE, Writers, debian_program, eventually,
        execute, run,
    },
    tls::certs::Certs,
};

/// What the proxy offers at the peer URLs. Behind it, the members listen without TLS.
#[derive(Clone, Copy, PartialEq)]
enum Front {
    Plain,
    Tls,
    TlsWithHttp2,
}

/// One process that forwards a port to each member.
struct ReverseProxy {
    name: &'static str,
    program: PathBuf,
    front: Front,
    directory: PathBuf,
    routes: Vec<(Port, u16)>,
}

impl ReverseProxy {
    /// `mode` is `http` or `tcp`.
    fn start(&self, mode: &str) -> Process {
        let (mut command, file) = (
            Command::new(&self.program),
            self.directory.join("proxy.conf"),
        );
        let settings = match self.name {
            "nginx" => {
                command
                    .args(["-e", "stderr", "-p"])
                    .arg(&self.directory)
                    .arg("-c");
                self.nginx_settings(mode)
            }
            _ => {
                command.args(["-db", "-f"]);
                self.haproxy_settings(mode)
            }
        };
        fs::write(&file, settings).expect("writable");
        command.arg(file).current_dir(&self.directory);
        Process::spawn(&mut command, &self.directory.join("proxy.log"))
    }

    fn nginx_settings(&self, mode: &str) -> String {
        let options = match self.front {
            Front::Plain => "",
            Front::TlsWithHttp2 if mode == "http" => "ssl http2",
            Front::Tls | Front::TlsWithHttp2 => "ssl",
        };
        let servers = self.routes.iter().map(|(port, to)| {
            let pass = match mode {
                "http" => format!("location / {{ proxy_pass http://127.0.0.1:{to}; }}"),
                _ => format!("proxy_pass 127.0.0.1:{to};"),
            };
            format!("server {{ listen {} {options}; {pass} }}", port.addr())
        });
        let block = match mode {
            "http" => {
                "http { access_log off; proxy_buffering off; proxy_http_version 1.1; client_body_temp_path .; \
                 proxy_temp_path .; fastcgi_temp_path .; uwsgi_temp_path .; scgi_temp_path .;"
            }
            _ => "stream {",
        };
        let module = self
            .program
            .with_file_name("usr/lib/nginx/modules/ngx_stream_module.so");
        format!(
            "load_module {module:?}; daemon off; master_process off; pid nginx.pid; events {{}} {block} \
             ssl_certificate server.pem; ssl_certificate_key server.key; {} }}",
            Vec::from_iter(servers).join(" ")
        )
    }

    fn haproxy_settings(&self, mode: &str) -> String {
        let key = self.directory.join("server.key");
        fs::copy(key, self.directory.join("server.pem.key")).expect("copied");
        let options = match self.front {
            Front::Plain => "",
            Front::TlsWithHttp2 if mode == "http" => "ssl crt server.pem alpn h2,http/1.1",
            Front::Tls | Front::TlsWithHttp2 => "ssl crt server.pem",
        };
        let sections = self.routes.iter().map(|(port, to)| {
            let addr = port.addr();
            format!("listen to{to}\n bind {addr} {options}\n server member 127.0.0.1:{to}\n")
        });
        format!(
            "defaults\n mode {mode}\n retries 0\n timeout connect 30s\n timeout client 1h\n timeout server 1h\n{}",
            Vec::from_iter(sections).concat()
        )
    }

    /// The peer URLs of each member.
    fn urls(&self) -> Vec<Vec<String>> {
        let scheme = match self.front {
            Front::Plain => "http",
            Front::Tls | Front::TlsWithHttp2 => "https",
        };
        let url = |(port, _): &(Port, u16)| vec![format!("{scheme}://{}", port.addr())];
        self.routes.iter().map(url).collect()
    }
}

fn trust_the_proxy(member: &mut Member, directory: &Path) {
    let flag = |name: &str, file: &str| format!("--peer-{name}={}", directory.join(file).display());
    member.add_flags(&[
        &flag("trusted-ca-file", "ca.pem"),
        &flag("cert-file", "server.pem"),
        &flag("key-file", "server.key"),
    ]);
}

/// Checks that the doctor and the first switched member name the proxy, and that their advice completes the takeover.
fn take_over_behind(name: &'static str, front: Front) {
    let Some((etcd, program)) = Etcd::find().zip(debian_program(name)) else {
        return;
    };
    run(async |directory| {
        Certs::new(&directory);
        let mut cluster = etcd.stopped(&directory, 3);
        cluster
            .members
            .iter_mut()
            .for_each(|it| trust_the_proxy(it, &directory));
        let routes = cluster
            .members
            .iter()
            .map(|it| (Port::free(), it.peer_port()));
        let proxy = ReverseProxy {
            name,
            program,
            front,
            directory,
            routes: routes.collect(),
        };
        let running = proxy.start("http");
        start_with(&mut cluster, &proxy.urls()).await;
        let writers = Writers::start(&cluster.clients()[1..], 1, "w/");
        writers.write(20).await;
        cluster.members[0].serves().await;
        let said = doctor(&cluster.members[0], &[], &[]).await;
        let said = said.expect("only warnings");
        assert_eq!(said.matches("[peer-proxy]").count(), 3, "{said}");

        let first = &mut cluster.members[0];
        switch(first);
        first
            .wait_for_log("before you switch another member: an HTTP proxy")
            .await;
        eventually("/readyz has the remedy", LIMIT, async || {
            let (_, body) = first.client().http_get("/readyz").await;
            body.containing("`mode tcp`")?.containing("`stream` block")
        })
        .await;
        writers.write(20).await;
        let said = doctor(&cluster.members[1], &[], &[]).await;
        assert!(
            said.expect_err("a failure")
                .contains("FAILURE: Member \"m1\" is behind")
        );

        // The operator has read neither, and then tries to go on with one member.
        cluster.members[1..].iter_mut().for_each(switch);
        for member in &cluster.members {
            member.wait_for_log("takeover-waits").await;
            assert!(
                !member.log().contains("--force-new-cluster"),
                "{}",
                member.log()
            );
        }
        cluster.members[0].kill();
        let mut forced = Command::new(QUORATE);
        forced
            .args(cluster.members[0].command().get_args())
            .arg("--force-new-cluster");
        let said = execute(forced).await.expect_err("refused");
        assert!(said.contains("is running, but an HTTP proxy"), "{said}");
        cluster.members.iter().for_each(assert_untouched);

        running.kill();
        let _running = proxy.start("tcp");
        cluster.members[0].start();
        writers.write(20).await;
        assert_all_kept(&writers.stop().await, &cluster).await;
    });
}

#[test]
fn nginx_without_tls_is_reported() {
    take_over_behind("nginx", Front::Plain);
}

#[test]
fn nginx_with_tls_is_reported() {
    take_over_behind("nginx", Front::Tls);
}

#[test]
fn nginx_that_accepts_http2_and_forwards_http1_is_reported() {
    take_over_behind("nginx", Front::TlsWithHttp2);
}

#[test]
fn haproxy_without_tls_is_reported() {
    take_over_behind("haproxy", Front::Plain);
}

#[test]
fn haproxy_that_accepts_http2_and_forwards_http1_is_reported() {
    take_over_behind("haproxy", Front::TlsWithHttp2);
}
