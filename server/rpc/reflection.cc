#include "server/rpc/reflection.h"

#include <google/protobuf/descriptor.h>
#include <google/protobuf/descriptor.pb.h>
#include <grpcpp/impl/codegen/proto_utils.h>
#include <grpcpp/server_context.h>
#include <grpcpp/support/method_handler.h>
#include <grpcpp/support/sync_stream.h>

#include <utility>

#include "grpc/reflection/v1alpha/reflection.pb.h"
#include "kv/base/invariant.h"
#include "server/rpc/bounded_request.h"
#include "server/rpc/grpc_status.h"

namespace kv739::server {
namespace {

class ReflectionService final : public grpc::Service {
 public:
  ReflectionService(std::vector<std::string> services, Callers callers)
      : services_(std::move(services)), callers_(std::move(callers)) {
    services_.emplace_back("grpc.reflection.v1alpha.ServerReflection");
    for (const std::string& name : services_) {
      const File* const file = pool_.BuildFile(
          ProtoOf(*Pool::generated_pool()->FindServiceByName(name)->file()));
      KV739_KV_CHECK(file != nullptr, "the .proto files import nothing");
    }
    // As generated code does it, but with a bounded request.
    AddMethod(new grpc::internal::RpcServiceMethod(
        "/grpc.reflection.v1alpha.ServerReflection/ServerReflectionInfo",
        grpc::internal::RpcMethod::BIDI_STREAMING,
        new grpc::internal::BidiStreamingHandler<ReflectionService,
                                                 BoundedRequest, Response>(
            [](ReflectionService* self, grpc::ServerContext* context,
               Call* call) { return self->Serve(*context, call); },
            this)));
  }

 private:
  using Request = grpc::reflection::v1alpha::ServerReflectionRequest;
  using Response = grpc::reflection::v1alpha::ServerReflectionResponse;
  using Call = grpc::ServerReaderWriter<Response, BoundedRequest>;
  using File = google::protobuf::FileDescriptor;
  using FileProto = google::protobuf::FileDescriptorProto;
  using Pool = google::protobuf::DescriptorPool;

  static constexpr size_t kMaxBytes = 16 << 10;

  grpc::Status Serve(const grpc::ServerContext& context, Call* call) const {
    Callers callers = callers_;
    // The first check comes before a read, so that a stranger holds no thread.
    absl::Status admitted = Admit(context, &callers);
    while (admitted.ok()) {
      Response response;
      Request& request = *response.mutable_original_request();
      BoundedRequest bounded{.message = &request, .max_bytes = kMaxBytes};
      if (!call->Read(&bounded)) return ToGrpcStatus(bounded.status);
      admitted = Admit(context, &callers);
      if (!admitted.ok()) break;
      response.set_valid_host(request.host());
      if (const absl::Status status = Answer(request, &response);
          !status.ok()) {
        auto* const error = response.mutable_error_response();
        error->set_error_code(static_cast<int>(status.code()));
        error->set_error_message(std::string(status.message()));
      }
      if (!call->Write(response)) return grpc::Status::CANCELLED;
    }
    callers.NoteRefused(context, "ServerReflection", admitted);
    return ToGrpcStatus(admitted);
  }

  static absl::Status Admit(const grpc::ServerContext& context,
                            Callers* callers) {
    absl::Status status = callers->Check(context, CallerMust::kBeKnown);
    if (!status.ok()) return status;
    return callers->Claim(context, callers->Of(context).value_or(nullptr));
  }

  absl::Status Answer(const Request& request, Response* response) const {
    switch (request.message_request_case()) {
      case Request::kListServices:
        for (const std::string& name : services_) {
          response->mutable_list_services_response()->add_service()->set_name(
              name);
        }
        return absl::OkStatus();
      case Request::kFileByFilename:
        return Describe(pool_.FindFileByName(request.file_by_filename()),
                        response);
      case Request::kFileContainingSymbol:
        return Describe(
            pool_.FindFileContainingSymbol(request.file_containing_symbol()),
            response);
      // The messages are proto3, and have no extensions.
      case Request::kFileContainingExtension:
        return absl::NotFoundError("there is no such extension");
      case Request::kAllExtensionNumbersOfType: {
        const std::string& type = request.all_extension_numbers_of_type();
        if (pool_.FindMessageTypeByName(type) == nullptr) {
          return absl::NotFoundError("there is no such type");
        }
        response->mutable_all_extension_numbers_response()->set_base_type_name(
            type);
        return absl::OkStatus();
      }
      case Request::MESSAGE_REQUEST_NOT_SET:
        break;
    }
    return absl::UnimplementedError("unknown kind of request");
  }

  static FileProto ProtoOf(const File& file) {
    FileProto proto;
    file.CopyTo(&proto);
    return proto;
  }

  static absl::Status Describe(const File* file, Response* response) {
    if (file == nullptr)
      return absl::NotFoundError("there is no such file or symbol");
    response->mutable_file_descriptor_response()->add_file_descriptor_proto(
        ProtoOf(*file).SerializeAsString());
    return absl::OkStatus();
  }

  std::vector<std::string> services_;
  const Callers callers_;
  // Has only the files of the services. The generated pool also has those of
  // every library in the process.
  Pool pool_;
};

}  // namespace

std::unique_ptr<grpc::Service> MakeReflectionService(
    std::vector<std::string> services, Callers callers) {
  return std::make_unique<ReflectionService>(std::move(services),
                                             std::move(callers));
}

}  // namespace kv739::server
