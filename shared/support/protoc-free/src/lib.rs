// SPDX-License-Identifier: Apache-2.0

//! The part of `tonic-prost-build` that etcd-client's build script calls. It parses the definitions with `protox`,
//! so that the build needs no `protoc`.

use proc_macro2::TokenStream;

pub struct Builder {
    build_server: bool,
}

pub fn configure() -> Builder {
    Builder { build_server: true }
}

impl Builder {
    pub fn build_server(self, build_server: bool) -> Self {
        Self { build_server }
    }

    pub fn compile_protos(self, files: &[&str], includes: &[&str]) -> std::io::Result<()> {
        let descriptors = protox::compile(files, includes).map_err(std::io::Error::other)?;
        prost_build::Config::new()
            .service_generator(Box::new(self))
            .compile_fds(descriptors)
    }
}

impl prost_build::ServiceGenerator for Builder {
    fn generate(&mut self, service: prost_build::Service, code: &mut String) {
        let methods = service.methods.iter().cloned().map(Method).collect();
        let service = Service(service, methods);
        let mut generator = tonic_build::CodeGenBuilder::new();
        generator.emit_package(true).build_transport(false);
        code.push_str(&generator.generate_client(&service, "super").to_string());
        if self.build_server {
            code.push_str(&generator.generate_server(&service, "super").to_string());
        }
    }
}

struct Service(prost_build::Service, Vec<Method>);
struct Method(prost_build::Method);

impl tonic_build::Service for Service {
    type Comment = String;
    type Method = Method;

    fn name(&self) -> &str {
        &self.0.name
    }
    fn package(&self) -> &str {
        &self.0.package
    }
    fn identifier(&self) -> &str {
        &self.0.proto_name
    }
    fn methods(&self) -> &[Method] {
        &self.1
    }
    fn comment(&self) -> &[String] {
        &[]
    }
}

impl tonic_build::Method for Method {
    type Comment = String;

    fn name(&self) -> &str {
        &self.0.name
    }
    fn identifier(&self) -> &str {
        &self.0.proto_name
    }
    fn codec_path(&self) -> &str {
        "tonic_prost::ProstCodec"
    }
    fn client_streaming(&self) -> bool {
        self.0.client_streaming
    }
    fn server_streaming(&self) -> bool {
        self.0.server_streaming
    }
    fn comment(&self) -> &[String] {
        &[]
    }
    fn request_response_name(&self, module: &str, _: bool) -> (TokenStream, TokenStream) {
        let path = |name| format!("{module}::{name}").parse().expect("a Rust path");
        (path(&self.0.input_type), path(&self.0.output_type))
    }
}
