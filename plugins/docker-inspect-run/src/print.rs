// SPDX-License-Identifier: Apache-2.0
//! The default action: prints the command that creates each container.

use base::error::ShownError;
use base::terminal::{visible, visible_json};
use cli::output::Printer;
use containers::inspect::{
    AppliedChange, CreateRequest, InspectError, InspectSource, Loss, RunSpec, ShellStyle, Verb,
    argv, compose, edit_container, mask_entry, mask_text, redact, run_spec, shell,
};

use crate::args::{Cli, Format};

/// Prints the containers in the requested format, and warns about each loss, which is a setting
/// that the format cannot express. With `--strict`, a loss that affects the container is an error.
pub fn print(cli: &Cli, sources: Vec<InspectSource>, printer: Printer) -> Result<(), ShownError> {
    let changes = cli.change.changes()?;
    let is_list = cli.input.all || sources.len() != 1;
    let mut texts = Vec::new();
    let mut losses: Vec<(String, Loss)> = Vec::new();
    let mut requests = Vec::new();
    let mut compose_engine = None;
    for source in sources {
        let engine = source.engine.clone();
        let edited = match edit_container(source, &changes, cli.output.fresh_volumes) {
            Err(error @ InspectError::NoImage { .. }) if is_list && !cli.output.strict => {
                printer.warning(&format!("{error}; it is skipped"));
                continue;
            }
            result => result?,
        };
        print_changes(&edited.changed, printer);
        let mut request = edited.request;
        if cli.output.redact {
            let count = redact(&mut request);
            let values = if count == 1 { "value is" } else { "values are" };
            printer.note(&format!("{}: {count} {values} redacted", request.name));
        }
        let name = request.name.clone();
        // All containers share one Compose file, which is rendered after the loop.
        if cli.output.output == Format::Compose {
            requests.push(request);
            compose_engine.get_or_insert(engine);
            continue;
        }
        let mut spec = run_spec(&request, &engine);
        spec.redacted = cli.output.redact;
        // From API 1.44, a create request can name several networks. Saved output has no version.
        let accepts_all_networks = engine.api.is_none() || engine.supports_api(1, 44);
        let text = render(cli, &request, accepts_all_networks, &mut spec);
        losses.extend(spec.losses.into_iter().map(|loss| (name.clone(), loss)));
        texts.push(text);
    }
    let text = match cli.output.output {
        Format::Compose => {
            let engine = compose_engine.unwrap_or_default();
            let (text, compose_losses) = compose(&requests, &engine, cli.output.redact);
            for loss in compose_losses {
                losses.push(("compose".to_owned(), loss));
            }
            text
        }
        Format::Shell => texts.join(if cli.output.oneline { "\n" } else { "\n\n" }),
        Format::Argv | Format::Json if is_list => format!("[\n{}\n]", texts.join(",\n")),
        Format::Argv | Format::Json => texts.concat(),
    };
    let serious_losses = losses.iter().filter(|(_, loss)| !loss.harmless).count();
    for (name, loss) in &losses {
        let why = visible(&mask_text(&loss.why));
        let line = format!("{name}: {}: {why}", loss.field);
        if loss.harmless {
            printer.note(&format!("note: {line}"));
        } else {
            printer.warning(&line);
        }
    }
    if cli.output.strict && serious_losses > 0 {
        return Err(ShownError::failed(format!(
            "the command cannot express {serious_losses} of the container's fields (listed above)"
        ))
        .with_hint("omit `--strict` to print it anyway"));
    }
    if !text.is_empty() {
        printer.raw_data(&text);
    }
    Ok(())
}

/// Renders one container in any format except Compose, and updates `spec.losses` for that format.
/// `accepts_all_networks` says whether the engine takes several networks in one create request.
fn render(
    cli: &Cli,
    request: &CreateRequest,
    accepts_all_networks: bool,
    spec: &mut RunSpec,
) -> String {
    let verb = if cli.output.create {
        Verb::Create
    } else {
        Verb::Run
    };
    match cli.output.output {
        Format::Argv => {
            spec.adapt_to_verb(verb == Verb::Run);
            visible_json(&argv(spec, cli.output.create), /* pretty */ false)
        }
        Format::Json => {
            // The JSON request also holds the settings that a command cannot express.
            spec.losses.clone_from(&request.losses);
            let extra_networks = request.endpoints.iter().skip(1);
            let extra_networks: Vec<&str> = extra_networks
                .map(|endpoint| endpoint.network.as_str())
                .collect();
            if !accepts_all_networks && !extra_networks.is_empty() {
                let why = format!(
                    "this engine accepts only one network per request; connect {} afterwards",
                    extra_networks.join(", ")
                );
                spec.losses.push(Loss::new("NetworkSettings.Networks", why));
            }
            if let Some(platform) = &request.platform {
                let why = format!("pass it as a query parameter: create?platform={platform}");
                spec.losses
                    .push(Loss::new("ImageManifestDescriptor.platform", why));
            }
            visible_json(&request.body(accepts_all_networks), /* pretty */ true)
        }
        _ => {
            let style = ShellStyle {
                one_line: cli.output.oneline,
                verb,
            };
            // A script uses `docker create`, so that it can connect more networks before the start.
            spec.adapt_to_verb(verb == Verb::Run && !spec.needs_script());
            shell(spec, style)
        }
    }
}

/// Prints the changes to stderr. Secrets are always masked: the user knows the new value and does not
/// need the old one.
pub fn print_changes(changed: &[AppliedChange], printer: Printer) {
    for change in changed {
        let mask = |text: &str| match change.field.as_str() {
            "Config.Env" | "Config.Labels" => mask_entry(text),
            _ => mask_text(text),
        };
        let text = |value: &Option<String>| value.as_deref().map(|text| visible(&mask(text)));
        let line = match (text(&change.from), text(&change.to)) {
            (Some(from), Some(to)) => format!("{}: {from} -> {to}", change.field),
            (None, Some(to)) => format!("{}: added {to}", change.field),
            (Some(from), None) => format!("{}: removed {from}", change.field),
            (None, None) => continue,
        };
        printer.note(&format!("changed {line}"));
    }
}
