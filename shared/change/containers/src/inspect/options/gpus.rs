// SPDX-License-Identifier: Apache-2.0

//! Converts `HostConfig.DeviceRequests` to `--gpus`, or to `--device` for the Container Device Interface
//! (CDI), whose device names look like `nvidia.com/gpu=0`.

use serde_json::Value;

use crate::inspect::csv;
use crate::inspect::json::{int, is_empty, list, pairs, text, texts};
use crate::inspect::spec::RunSpec;

const FIELD: &str = "HostConfig.DeviceRequests";

/// Adds the options for one device request, or records a *loss*: a setting that no option can express.
pub(super) fn emit(request: &Value, spec: &mut RunSpec) {
    let devices = texts(&request["DeviceIDs"]);
    let is_cdi = text(&request["Driver"]) == "cdi"
        && int(&request["Count"]) == 0
        && is_empty(&request["Capabilities"])
        && is_empty(&request["Options"]);
    let is_cdi_name = |device: &&str| device.contains('/') && device.contains('=');
    if is_cdi && devices.iter().all(is_cdi_name) {
        for device in devices {
            spec.add_option("--device", device, FIELD);
        }
        return;
    }
    match gpus_value(request) {
        Ok(value) => spec.add_option("--gpus", value, FIELD),
        Err(why) => spec.add_loss(FIELD, why),
    }
}

/// Returns the value of `--gpus` for `request` (docker/cli `opts/gpus.go`), or why there is none.
fn gpus_value(request: &Value) -> Result<String, String> {
    let count = int(&request["Count"]);
    let devices = texts(&request["DeviceIDs"]);
    let mut fields = Vec::new();
    match text(&request["Driver"]) {
        "" => {}
        driver => fields.push(format!("driver={driver}")),
    }
    // The engine stores "all" as -1. A request that names its devices needs no count.
    match count {
        -1 => fields.push("count=all".to_owned()),
        0 if !devices.is_empty() => {}
        _ => fields.push(format!("count={count}")),
    }
    if !devices.is_empty() {
        let breaks_list = |device: &&str| device.contains(',') || device.is_empty();
        if devices.iter().any(breaks_list) {
            let why = "a device's name has a comma, which docker treats as a separator";
            return Err(why.to_owned());
        }
        fields.push(format!("device={}", devices.join(",")));
    }
    let [capabilities] = list(&request["Capabilities"]) else {
        return Err("--gpus accepts only one list of capabilities".to_owned());
    };
    // The CLI appends "gpu" itself, so only the capabilities before it are printed.
    match texts(capabilities).as_slice() {
        ["gpu"] => {}
        [others @ .., "gpu"] if others.iter().all(|capability| !capability.contains(',')) => {
            fields.push(format!("capabilities={}", others.join(",")));
        }
        _ => return Err("--gpus always puts \"gpu\" at the end of the capabilities".to_owned()),
    }
    let options: Vec<String> = pairs(&request["Options"])
        .into_iter()
        .map(|(key, value)| format!("{key}={}", text(value)))
        .collect();
    if !options.is_empty() {
        let inner = csv::record(options.iter().map(String::as_str))?;
        fields.push(format!("options={inner}"));
    }
    match fields.as_slice() {
        [only] if only == "count=all" => Ok("all".to_owned()),
        [] => Ok("count=0".to_owned()),
        fields => Ok(csv::record(fields.iter().map(String::as_str))?),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::gpus_value;

    #[test]
    fn device_requests_are_converted_to_gpus_values() {
        let value = |request| gpus_value(&request);
        assert_eq!(
            value(json!({"Count": -1, "Capabilities": [["gpu"]], "Options": {}})),
            Ok("all".to_owned())
        );
        assert_eq!(
            value(
                json!({"Count": 0, "DeviceIDs": ["0", "GPU-1"], "Capabilities": [["compute", "gpu"]]})
            ),
            Ok("\"device=0,GPU-1\",capabilities=compute".to_owned())
        );
        assert_eq!(
            value(
                json!({"Count": 2, "Driver": "nvidia", "Capabilities": [["gpu"]], "Options": {"a": "b,c"}})
            ),
            Ok("driver=nvidia,count=2,\"options=\"\"a=b,c\"\"\"".to_owned())
        );
        assert!(value(json!({"Count": 1, "Capabilities": [["gpu", "compute"]]})).is_err());
        assert!(value(json!({"Count": 1, "Capabilities": [["gpu"], ["tpu"]]})).is_err());
    }
}
