//! `grpc.reflection`, versions 1 and 1alpha: lists services and the files that describe them. A failed look-up is an
//! ordinary response, so the stream stays open for the next request.

use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    convert::Infallible,
    sync::Arc,
    task::{Context, Poll},
};

use bytes::Bytes;
use futures::{StreamExt as _, stream::BoxStream};
use http::{Request as HttpRequest, Response as HttpResponse, Uri};
use millet_core::limits::QUESTION_BYTES;
use prost::Message as _;
use prost_reflect::prost_types::{DescriptorProto, FieldDescriptorProto, FileDescriptorProto};
use tonic::{Code, Request, Response, Status, Streaming, body::Body, server::NamedService, service::Routes};
use tonic_reflection::pb::v1::{
    ErrorResponse, ExtensionNumberResponse, FileDescriptorResponse, ListServiceResponse,
    ServerReflectionRequest, ServerReflectionResponse, ServiceResponse,
    server_reflection_request::MessageRequest,
    server_reflection_response::MessageResponse,
    server_reflection_server::{ServerReflection, ServerReflectionServer},
};
use tower::Service;

use crate::grpc::standard_services::Questions;

/// A descriptor set cannot be decoded.
pub type Unreadable = prost::DecodeError;

/// Adds both versions of the service. Every role may call it, so it takes only small messages. `sets` are encoded
/// descriptor sets. Imports resolve within their own set, even if another set has a file of that name.
///
/// # Errors
/// A set cannot be read.
pub fn add_reflection<'a>(
    routes: Routes,
    sets: impl IntoIterator<Item = &'a [u8]>,
) -> Result<Routes, Unreadable> {
    let mut files = Files::default();
    sets.into_iter().try_for_each(|set| files.add(set))?;
    files.add(tonic_reflection::pb::v1::FILE_DESCRIPTOR_SET)?;
    files.add(tonic_reflection::pb::v1alpha::FILE_DESCRIPTOR_SET)?;
    let service = ServerReflectionServer::new(Answers(Arc::new(files)));
    let service = Questions(service.max_decoding_message_size(QUESTION_BYTES));
    Ok(routes.add_service(service.clone()).add_service(Alpha(service)))
}

/// All file descriptors, with an index into `all` for each kind of look-up.
#[derive(Default)]
struct Files {
    all: Vec<File>,
    /// The first file of each name.
    by_name: HashMap<String, usize>,
    /// Services, methods, messages, fields, enums and their values.
    by_symbol: HashMap<String, usize>,
    /// Extensions by the message that they extend.
    extensions: HashMap<String, BTreeMap<i32, usize>>,
    messages: BTreeSet<String>,
    services: BTreeSet<String>,
}

struct File {
    /// The original bytes, which preserve unknown options.
    encoded: Bytes,
    /// Indexes into `Files::all`.
    imports: Vec<usize>,
}

/// A `FileDescriptorSet` whose files stay encoded.
#[derive(Clone, PartialEq, prost::Message)]
struct EncodedSet {
    #[prost(bytes = "bytes", repeated, tag = "1")]
    file: Vec<Bytes>,
}

impl Files {
    fn add(&mut self, set: &[u8]) -> Result<(), Unreadable> {
        // A set lists each file after its imports.
        let mut own = HashMap::new();
        for encoded in EncodedSet::decode(set)?.file {
            let file = FileDescriptorProto::decode(encoded.clone())?;
            let imports = file.dependency.iter().filter_map(|name| own.get(name).copied()).collect();
            let at = self.all.len();
            self.all.push(File { encoded, imports });
            own.insert(file.name().to_owned(), at);
            self.by_name.entry(file.name().to_owned()).or_insert(at);
            self.describe(&file, at);
        }
        Ok(())
    }

    fn describe(&mut self, file: &FileDescriptorProto, at: usize) {
        let scope = file.package();
        file.message_type.iter().for_each(|message| self.message(scope, message, at));
        file.extension.iter().for_each(|field| self.extension(scope, field, at));
        for inner in &file.enum_type {
            let name = self.symbol(scope, inner.name(), at);
            inner.value.iter().for_each(|value| drop(self.symbol(&name, value.name(), at)));
        }
        for service in &file.service {
            let name = self.symbol(scope, service.name(), at);
            service.method.iter().for_each(|method| drop(self.symbol(&name, method.name(), at)));
            self.services.insert(name);
        }
    }

    fn message(&mut self, scope: &str, message: &DescriptorProto, at: usize) {
        let name = self.symbol(scope, message.name(), at);
        message.nested_type.iter().for_each(|inner| self.message(&name, inner, at));
        message.extension.iter().for_each(|field| self.extension(&name, field, at));
        for inner in &message.enum_type {
            let name = self.symbol(&name, inner.name(), at);
            inner.value.iter().for_each(|value| drop(self.symbol(&name, value.name(), at)));
        }
        for part in message.field.iter().map(|f| f.name()).chain(message.oneof_decl.iter().map(|o| o.name()))
        {
            self.symbol(&name, part, at);
        }
        self.messages.insert(name);
    }

    fn extension(&mut self, scope: &str, field: &FieldDescriptorProto, at: usize) {
        self.symbol(scope, field.name(), at);
        let extended = field.extendee().trim_start_matches('.').to_owned();
        self.extensions.entry(extended).or_default().entry(field.number()).or_insert(at);
    }

    /// Records that the file `at` defines a symbol. Returns the symbol's full name.
    fn symbol(&mut self, scope: &str, name: &str, at: usize) -> String {
        let name = if scope.is_empty() { name.to_owned() } else { format!("{scope}.{name}") };
        self.by_symbol.entry(name.clone()).or_insert(at);
        name
    }

    /// A file, then each transitive import once. The client need not ask for an import by name, which may be ambiguous.
    fn with_imports(&self, first: usize) -> MessageResponse {
        let (mut wanted, mut seen) = (vec![first], BTreeSet::from([first]));
        let mut next = 0;
        while let Some(file) = wanted.get(next).map(|at| &self.all[*at]) {
            wanted.extend(file.imports.iter().copied().filter(|import| seen.insert(*import)));
            next += 1;
        }
        let encoded = |at: usize| self.all[at].encoded.to_vec();
        let files =
            FileDescriptorResponse { file_descriptor_proto: wanted.into_iter().map(encoded).collect() };
        MessageResponse::FileDescriptorResponse(files)
    }

    fn answer(&self, question: &MessageRequest) -> Option<MessageResponse> {
        let at = match question {
            MessageRequest::ListServices(_) => {
                let service =
                    self.services.iter().map(|name| ServiceResponse { name: name.clone() }).collect();
                return Some(MessageResponse::ListServicesResponse(ListServiceResponse { service }));
            }
            MessageRequest::AllExtensionNumbersOfType(name) => {
                let numbers = self.extensions.get(name).map(|all| all.keys().copied().collect());
                let extension_number = numbers.or_else(|| self.messages.contains(name).then(Vec::new))?;
                let base_type_name = name.clone();
                let known = ExtensionNumberResponse { base_type_name, extension_number };
                return Some(MessageResponse::AllExtensionNumbersResponse(known));
            }
            MessageRequest::FileByFilename(name) => self.by_name.get(name),
            MessageRequest::FileContainingSymbol(name) => self.by_symbol.get(name.trim_start_matches('.')),
            MessageRequest::FileContainingExtension(wanted) => {
                self.extensions.get(&wanted.containing_type)?.get(&wanted.extension_number)
            }
        };
        at.map(|at| self.with_imports(*at))
    }
}

struct Answers(Arc<Files>);

fn refusal(code: Code, why: String) -> MessageResponse {
    MessageResponse::ErrorResponse(ErrorResponse { error_code: code.into(), error_message: why })
}

#[tonic::async_trait]
impl ServerReflection for Answers {
    type ServerReflectionInfoStream = BoxStream<'static, Result<ServerReflectionResponse, Status>>;

    async fn server_reflection_info(
        &self,
        request: Request<Streaming<ServerReflectionRequest>>,
    ) -> Result<Response<Self::ServerReflectionInfoStream>, Status> {
        let files = self.0.clone();
        let answers = request.into_inner().map(move |question| {
            let question = question?;
            let said = match &question.message_request {
                None => refusal(Code::InvalidArgument, "the request asks for nothing".into()),
                Some(wanted) => files
                    .answer(wanted)
                    .unwrap_or_else(|| refusal(Code::NotFound, format!("{wanted:?} is not described here"))),
            };
            Ok(ServerReflectionResponse {
                valid_host: question.host.clone(),
                original_request: Some(question),
                message_response: Some(said),
            })
        });
        Ok(Response::new(answers.boxed()))
    }
}

/// The same service under the name that it had before version 1; its messages are the same on the wire.
#[derive(Clone)]
struct Alpha<S>(S);

impl<S> NamedService for Alpha<S> {
    const NAME: &'static str = "grpc.reflection.v1alpha.ServerReflection";
}

impl<S> Service<HttpRequest<Body>> for Alpha<S>
where
    S: Service<HttpRequest<Body>, Response = HttpResponse<Body>, Error = Infallible>,
{
    type Response = HttpResponse<Body>;
    type Error = Infallible;
    type Future = S::Future;

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        self.0.poll_ready(cx)
    }

    fn call(&mut self, mut request: HttpRequest<Body>) -> Self::Future {
        const ONLY_METHOD: &str = "/grpc.reflection.v1.ServerReflection/ServerReflectionInfo";
        if request.uri().path().ends_with("/ServerReflectionInfo") {
            *request.uri_mut() = Uri::from_static(ONLY_METHOD);
        }
        self.0.call(request)
    }
}
