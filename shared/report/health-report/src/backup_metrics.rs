// SPDX-License-Identifier: Apache-2.0

//! The metrics of the last verified backup, which `snapshot` and `preflight` both export.

use jiff::Timestamp;

use crate::metrics::Gauges;

#[derive(Clone, Copy, Debug)]
pub struct LastBackup {
    pub time: Timestamp,
    pub bytes: u64,
    pub revision: Option<i64>,
}

/// `name` tells the jobs apart whose files are in one directory.
pub fn backup_metrics(name: &str, last: Option<LastBackup>) -> String {
    let encode = || {
        let gauges = Gauges::new("etcd", "name", "")?;
        add(&gauges, name, last)?;
        gauges.encode()
    };
    // The library rejects only invalid metric and label names, and those are constants.
    encode().unwrap_or_default()
}

pub(crate) fn add(
    gauges: &Gauges,
    label: &str,
    last: Option<LastBackup>,
) -> prometheus::Result<()> {
    for (name, help, value) in [
        (
            "backup_timestamp_seconds",
            "Unix time of the last verified backup, or 0 if there is none.",
            Some(last.map_or(0, |it| it.time.as_second())),
        ),
        (
            "backup_size_bytes",
            "Size of the last verified backup.",
            last.map(|it| it.bytes.cast_signed()),
        ),
        (
            "backup_revision",
            "Revision of the last verified backup.",
            last.and_then(|it| it.revision),
        ),
    ] {
        if let Some(value) = value {
            gauges
                .add(name, &[], help)?
                .with_label_values(&[label])
                .set(value);
        }
    }
    Ok(())
}
