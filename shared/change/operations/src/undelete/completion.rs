// SPDX-License-Identifier: Apache-2.0

//! Shell completion for `undelete`.

use std::collections::BTreeSet;
use std::path::Path;

use etcd_files::contents::{Contents, Location};
use kube_objects::{DEFAULT_PREFIX, ObjectKey};
use kubernetes::objects::{History, Kinds, ObjectApi, Precision, View};
use kubernetes::{KubeOptions, KubeTarget};

/// A larger backup would keep the shell waiting.
const MAX_FILE_BYTES: u64 = 200 << 20;
const SAMPLES: i64 = 8;

/// Completes `typed` to `TYPE/`, and then to the names in the local file `from`, or to those deleted lately.
/// If the `previous` word is a type, as in `undelete cm NAME`, it completes a name alone.
pub async fn object_candidates(
    options: &KubeOptions,
    namespace: Option<&str>,
    from: Option<&Path>,
    [previous, typed]: [&str; 2],
) -> Option<Vec<String>> {
    let (api, kinds) = connect(options).await?;
    let (word, prefix) = match typed.split_once('/') {
        Some((word, _)) => (word, format!("{word}/")),
        None if kinds.named(previous).is_some() => (previous, String::new()),
        None => {
            let types = kinds.all.iter();
            return Some(types.map(|it| format!("{}/", it.resource)).collect());
        }
    };
    let collection = kinds.named(word)?.collection(
        Some(namespace.unwrap_or(api.target.client.default_namespace())),
        None,
    );
    let keys_at = async |revision| {
        let list = api
            .list(&collection, revision, View::Metadata)
            .await
            .ok()
            .and_then(Result::ok)
            .unwrap_or_default();
        BTreeSet::from_iter(list.iter().map(|it| collection.key_of(it)))
    };
    let mut keys = BTreeSet::new();
    match from {
        Some(path) if etcd_files::database_file_size(path)? < MAX_FILE_BYTES => {
            keys.extend(
                Contents::read(&Location::Path(path.to_owned()))
                    .ok()?
                    .names()
                    .filter_map(|it| ObjectKey::parse(DEFAULT_PREFIX, it)),
            );
        }
        Some(_) => {}
        None => {
            let History { oldest, newest, .. } =
                History::open(&api, std::slice::from_ref(&collection), Precision::Rough)
                    .await
                    .ok()?;
            let samples = (0..SAMPLES).map(|it| keys_at(Some(newest - ((newest - oldest) >> it))));
            keys.extend(
                futures_util::future::join_all(samples)
                    .await
                    .into_iter()
                    .flatten(),
            );
        }
    }
    keys.retain(|it| it.resource == collection.resource && it.namespace == collection.namespace);
    Some(
        keys.difference(&keys_at(None).await)
            .map(|it| format!("{prefix}{}", it.name))
            .collect(),
    )
}

pub async fn namespace_candidates(options: &KubeOptions) -> Option<Vec<String>> {
    let (api, kinds) = connect(options).await?;
    let collection = kinds.named("namespaces")?.collection(None, None);
    let list = api
        .list(&collection, None, View::Metadata)
        .await
        .ok()?
        .ok()?;
    Some(list.iter().map(|it| collection.key_of(it).name).collect())
}

async fn connect(options: &KubeOptions) -> Option<(ObjectApi, Kinds)> {
    let api = ObjectApi::new(KubeTarget::for_completion(options).await?);
    let kinds = Kinds::discover(&api).await.ok()?;
    Some((api, kinds))
}
