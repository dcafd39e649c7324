// SPDX-License-Identifier: Apache-2.0

//! Reads `docker inspect` output as people save it: between shell prompts, coloured, or as UTF-16.

use std::collections::HashMap;

use serde_json::{Deserializer, Value};

use super::json::text;
use super::podman_saved::{is_podman, is_rootless};
use super::saved_types::normalize;
use super::{EngineFacts, InspectError, InspectSource, referred_ids};

/// The size limit of saved output. One container takes about 10 KiB.
pub const MAX_SAVED_BYTES: usize = 64 * 1024 * 1024;

/// Reads the containers in saved output. Their images are looked up in `images` and in the output
/// itself, where `docker inspect CONTAINER IMAGE` puts them. `origin` names the input in errors.
pub fn parse_containers(
    bytes: &[u8],
    origin: &str,
    images: &[Value],
) -> Result<Vec<InspectSource>, InspectError> {
    let (included_images, containers): (Vec<_>, Vec<_>) = parse_objects(bytes, origin)?
        .into_iter()
        .partition(is_image);
    let origin = origin.to_owned();
    if containers.is_empty() {
        return Err(InspectError::WrongThing {
            origin,
            what: "an image, not of a container",
        });
    }
    if let Some(other) = containers.iter().find(|object| !is_container(object)) {
        let is_from_crictl = other["status"]["metadata"].is_object();
        return Err(if is_from_crictl {
            InspectError::Crictl { origin }
        } else {
            InspectError::NotInspect {
                origin,
                why: "a container's Id, Config and HostConfig are missing",
            }
        });
    }
    let id = |object: &Value| text(&object["Id"]).to_owned();
    let images: HashMap<_, _> = images
        .iter()
        .chain(&included_images)
        .map(|image| (id(image), image))
        .collect();
    let name = |container: &Value| Value::from(text(&container["Name"]).trim_start_matches('/'));
    let names: HashMap<_, _> = containers
        .iter()
        .map(|entry| (id(entry), name(entry)))
        .collect();
    let sources = containers.into_iter().map(|container| InspectSource {
        image: images.get(text(&container["Image"])).copied().cloned(),
        names_by_id: referred_ids(&container)
            .into_iter()
            .filter_map(|id| names.get(&id).map(|name| (id, name.clone())))
            .collect(),
        engine: EngineFacts {
            podman: is_podman(&container),
            rootless: is_rootless(&container),
            ..EngineFacts::default()
        },
        container,
        ..InspectSource::default()
    });
    Ok(sources.collect())
}

/// Reads saved output of `docker image inspect`.
pub fn parse_images(bytes: &[u8], origin: &str) -> Result<Vec<Value>, InspectError> {
    let objects = parse_objects(bytes, origin)?;
    let origin = origin.to_owned();
    match objects.iter().find(|object| !is_image(object)) {
        None => Ok(objects),
        Some(other) if is_container(other) => Err(InspectError::WrongThing {
            origin,
            what: "a container, not of an image",
        }),
        Some(_) => Err(InspectError::NotInspect {
            origin,
            why: "an image's Id and RootFS are missing",
        }),
    }
}

fn is_image(object: &Value) -> bool {
    object["Id"].is_string() && object.get("RootFS").is_some() && object.get("HostConfig").is_none()
}

fn is_container(object: &Value) -> bool {
    object["Id"].is_string() && object["Config"].is_object() && object["HostConfig"].is_object()
}

/// Returns the objects of every JSON document in the text, skipping lines between documents.
fn parse_objects(bytes: &[u8], origin: &str) -> Result<Vec<Value>, InspectError> {
    let origin = || origin.to_owned();
    if bytes.len() > MAX_SAVED_BYTES {
        return Err(InspectError::TooLarge {
            origin: origin(),
            limit_bytes: MAX_SAVED_BYTES,
        });
    }
    let mut text = decode(bytes).ok_or_else(|| InspectError::NotText { origin: origin() })?;
    // Strip the ANSI colours of `jq -C` or a terminal log. Valid JSON has no raw escape character.
    if text.contains('\u{1b}') {
        text = anstream::adapter::strip_str(&text).to_string();
    }
    let not_json = |why| InspectError::NotJson {
        origin: origin(),
        why,
    };
    let mut objects = Vec::new();
    let mut rest = text.trim_start();
    while !rest.is_empty() {
        // Distinguish `[{"Id"` from a prompt such as `[root@node1 ~]#`.
        let object = rest.trim_prefix('[').trim_start();
        let starts_document = object
            .strip_prefix('{')
            .is_some_and(|rest| rest.trim_start().starts_with('"'));
        if starts_document {
            let mut documents = Deserializer::from_str(rest).into_iter();
            match documents.next().transpose() {
                Ok(Some(Value::Array(list))) => objects.extend(list),
                Ok(object) => objects.extend(object),
                Err(error) => {
                    // The parser counts lines from the start of this document, not of the input.
                    let line = text.lines().count() - rest.lines().count() + 1;
                    return Err(not_json(match line {
                        1 => error.to_string(),
                        _ => format!("{error} of the document that starts on line {line}"),
                    }));
                }
            }
            rest = rest.get(documents.byte_offset()..).unwrap_or_default();
        } else {
            let (_skipped_line, after) = rest.split_once(['\n', '\r']).unwrap_or_default();
            rest = after;
        }
        rest = rest.trim_start();
    }
    if objects.is_empty() {
        // If the text is not JSON at all, its syntax error says more than "no container".
        serde_json::from_str::<Value>(&text).map_err(|error| not_json(error.to_string()))?;
        return Err(InspectError::NotInspect {
            origin: origin(),
            why: "it contains no container or image",
        });
    }
    for object in &mut objects {
        normalize(object).map_err(|(field, expected)| InspectError::WrongType {
            origin: origin(),
            field,
            expected,
        })?;
    }
    Ok(objects)
}

/// Decodes UTF-8, or the UTF-16 that Windows PowerShell writes. Nothing is guessed or replaced, because
/// the printed command must be exact.
fn decode(bytes: &[u8]) -> Option<String> {
    let utf16 = |unit: fn([u8; 2]) -> u16| {
        let units = bytes.as_chunks().0.iter().copied().map(unit);
        char::decode_utf16(units)
            .collect::<Result<String, _>>()
            .ok()
    };
    // UTF-16 starts with a byte order mark (U+FEFF), or with an ASCII character, whose high byte is zero.
    let text = match bytes {
        [0xff, 0xfe, ..] | [1..=255, 0, ..] => utf16(u16::from_le_bytes),
        [0xfe, 0xff, ..] | [0, 1..=255, ..] => utf16(u16::from_be_bytes),
        _ => String::from_utf8(bytes.to_vec()).ok(),
    };
    Some(text?.trim_start_matches('\u{feff}').to_owned())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::inspect::{Changes, edit_container, one_line_command};

    fn container() -> Value {
        json!({"Id": "0123456789abcdef", "Name": "/cam", "Image": "sha256:1",
            "Config": {"Image": "cam", "Hostname": "worker-7", "Env": ["CITY=Zürich"]},
            "HostConfig": {"NetworkMode": "host"}})
    }

    fn commands(bytes: impl AsRef<[u8]>) -> Result<Vec<String>, InspectError> {
        let sources = parse_containers(bytes.as_ref(), "x", &[])?.into_iter();
        sources
            .map(|source| {
                let edited = edit_container(source, &Changes::default(), false)?;
                Ok(one_line_command(&edited.request, &edited.source.engine))
            })
            .collect()
    }

    #[test]
    fn every_way_of_saving_gives_the_same_command() {
        let expected = "docker run --detach --name cam --env 'CITY=Zürich' --network host cam";
        let clean = format!("{:#}", json!([container()]));
        for text in [
            clean.clone(),
            container().to_string(),
            format!("\u{feff}{}", clean.replace('\n', "\r\n")),
            format!("[root@worker-7 ~]# docker inspect cam\n{clean}\n[root@worker-7 ~]# "),
            format!("```json\n{clean}\n```\nError: No such object: other\n"),
            clean.replace('{', "\u{1b}[1;39m{\u{1b}[0m"),
        ] {
            assert_eq!(commands(&text).unwrap(), [expected], "{text}");
            for order in [u16::to_le_bytes, u16::to_be_bytes] {
                let bytes: Vec<u8> = text.encode_utf16().flat_map(order).collect();
                assert_eq!(commands(bytes).unwrap(), [expected], "{text}");
            }
        }
        assert_eq!(
            commands(format!("$ a\n{clean}\n$ b\n{clean}{clean}")).unwrap(),
            [expected; 3]
        );
        let image = json!({"Id": "sha256:1", "RootFS": {}, "Config": {"Env": ["CITY=Zürich"]}});
        assert_eq!(
            commands(format!("{clean}\n{image}")).unwrap(),
            ["docker run --detach --name cam --network host cam"]
        );
    }

    #[test]
    fn a_converted_value_is_read_or_refused_but_not_dropped() {
        let with = |field: &str, value| {
            let (section, key) = field.split_once('.').unwrap();
            let mut container = container();
            container["Path"] = json!("/my app");
            container["Args"] = json!(["-v", "serve"]);
            container[section][key] = value;
            commands(container.to_string())
        };
        for (field, value, option) in [
            ("HostConfig.Memory", json!(536_870_912.0), "--memory 512m"),
            ("Config.Labels", json!({"Memory": "1"}), "--label Memory=1"),
            ("Config.Entrypoint", json!("/app"), "--entrypoint /app"),
            (
                "Config.Entrypoint",
                json!("/my app -v"),
                "--entrypoint '/my app'",
            ),
        ] {
            let command = with(field, value).unwrap().concat();
            assert!(command.contains(option), "{command}");
        }
        for (field, value) in [
            ("HostConfig.Memory", json!("512")),
            ("HostConfig.Memory", json!(0.5)),
            ("HostConfig.Privileged", json!("true")),
            ("HostConfig.Binds", json!("/a:/b /c:/d")),
            ("HostConfig.RestartPolicy", json!("@{Name=always}")),
            (
                "HostConfig.PortBindings",
                json!({"80/tcp": [{"HostPort": 80}]}),
            ),
            ("Config.Entrypoint", json!("/other app")),
        ] {
            let error = with(field, value).unwrap_err().to_string();
            assert!(error.contains(field), "{error}");
        }
    }

    #[test]
    fn a_missing_image_name_is_replaced_by_the_id() {
        let mut unnamed = container();
        (unnamed["Config"]["Image"], unnamed["Image"]) = (Value::Null, json!("sha256:c1"));
        assert!(commands(unnamed.to_string()).unwrap()[0].contains("sha256:c1"));
    }

    #[test]
    fn other_input_is_refused_with_its_cause() {
        let mut infra = container();
        infra["Config"]["Image"] = json!("");
        let truncated = format!("{}\n$ again\n[{{\"Id\":", container());
        for (input, cause) in [
            (truncated.as_bytes(), "starts on line 3"),
            (b"", "not valid JSON"),
            (b"[]", "no container or image"),
            (b"[{\"Id\":\"\xfc\"}]", "UTF-8 or UTF-16"),
            (br#"[{"Id":"a","Config":{}}]"#, "HostConfig are missing"),
            (br#"[{"Id":"a","RootFS":{}}]"#, "of an image"),
            (
                br#"{"status":{"metadata":{"name":"etcd"}}}"#,
                "crictl inspect",
            ),
            (infra.to_string().as_bytes(), "has no image"),
            ("{\"a\":".repeat(200).as_bytes(), "recursion limit"),
            (&vec![0; MAX_SAVED_BYTES + 1], "limit of 64 MiB"),
        ] {
            let error = commands(input).unwrap_err().to_string();
            assert!(error.contains(cause), "{cause}: {error}");
        }
    }
}
