// SPDX-License-Identifier: Apache-2.0

//! Clients that write as fast as etcd answers, so that a crash always interrupts some writes.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use cluster::etcd::{Dialer, Endpoint, EtcdClient, wire};
use lab::{PATIENCE, Run, until};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use tokio::runtime::{Builder, Runtime};

pub type Keys = BTreeSet<String>;

pub struct Writers {
    runtime: Runtime,
    acknowledged: Arc<Mutex<Keys>>,
}

impl Writers {
    /// Starts `lanes` writers on each member. `tls` is the CA, the certificate and the key.
    pub fn start(urls: &[String], tls: &[PathBuf; 3], lanes: usize) -> Self {
        let runtime = Builder::new_multi_thread()
            .worker_threads(1)
            .enable_all()
            .build()
            .unwrap();
        let acknowledged = Arc::<Mutex<Keys>>::default();
        let round = jiff::Timestamp::now().as_microsecond();
        for (member, url) in urls.iter().enumerate() {
            let endpoint = Endpoint::parse(url, true).unwrap();
            let client = runtime
                .block_on(EtcdClient::connect(&dialer(tls), &endpoint, PATIENCE))
                .unwrap();
            for lane in 0..lanes {
                let (client, acknowledged) = (client.clone(), Arc::clone(&acknowledged));
                runtime.spawn(async move {
                    for number in 0_u64.. {
                        let key = format!("/writer/{round}/{member}/{lane}/{number}");
                        let put = wire::PutRequest {
                            key: key.clone().into(),
                            ..Default::default()
                        };
                        if client.put(put).await.is_ok() {
                            acknowledged.lock().unwrap().insert(key);
                        } else {
                            tokio::time::sleep(Duration::from_millis(200)).await;
                        }
                    }
                });
            }
        }
        let writers = Self {
            runtime,
            acknowledged,
        };
        until("300 acknowledged writes", PATIENCE, || {
            match writers.acknowledged.lock().unwrap().len() {
                300.. => Ok(()),
                count => Err(count.to_string()),
            }
        })
        .unwrap();
        writers
    }

    pub fn stop(self) -> Keys {
        drop(self.runtime);
        self.acknowledged.lock().unwrap().clone()
    }
}

fn dialer([ca, certificate, key]: &[PathBuf; 3]) -> Dialer {
    let mut roots = rustls::RootCertStore::empty();
    roots
        .add(CertificateDer::from_pem_file(ca).unwrap())
        .unwrap();
    let chain = vec![CertificateDer::from_pem_file(certificate).unwrap()];
    let config = rustls::ClientConfig::builder()
        .with_root_certificates(roots)
        .with_client_auth_cert(chain, PrivateKeyDer::from_pem_file(key).unwrap());
    Dialer::new(Arc::new(config.unwrap()), PATIENCE)
}

/// How many of the keys etcdctl does not find.
pub fn missing(keys: &Keys, etcdctl: Run) -> usize {
    let get = [
        "get",
        "/writer/",
        "--prefix",
        "--keys-only",
        "--command-timeout=30s",
    ];
    let text = etcdctl.args(get).ok().unwrap();
    keys.difference(&text.lines().map(str::to_owned).collect())
        .count()
}
