#include "server/rpc/reflection.h"

#include <google/protobuf/descriptor.h>
#include <google/protobuf/descriptor.pb.h>
#include <grpcpp/impl/codegen/proto_utils.h>
#include <grpcpp/server_context.h>
#include <grpcpp/support/method_handler.h>
#include <grpcpp/support/sync_stream.h>

#include <algorithm>
#include <utility>

#include "grpc/reflection/v1alpha/reflection.pb.h"
#include "server/rpc/bounded_request.h"
#include "server/rpc/grpc_status.h"

namespace kv739::server {
namespace {

class ReflectionService final : public grpc::Service {
 public:
  explicit ReflectionService(std::vector<std::string> services)
      : services_(std::move(services)) {
    services_.emplace_back("grpc.reflection.v1alpha.ServerReflection");
    // As generated code does it, but with a bounded request.
    AddMethod(new grpc::internal::RpcServiceMethod(
        "/grpc.reflection.v1alpha.ServerReflection/ServerReflectionInfo",
        grpc::internal::RpcMethod::BIDI_STREAMING,
        new grpc::internal::BidiStreamingHandler<ReflectionService,
                                                 BoundedRequest, Response>(
            [](ReflectionService* self, grpc::ServerContext*, Call* call) {
              return self->Serve(call);
            },
            this)));
  }

 private:
  using Request = grpc::reflection::v1alpha::ServerReflectionRequest;
  using Response = grpc::reflection::v1alpha::ServerReflectionResponse;
  using Call = grpc::ServerReaderWriter<Response, BoundedRequest>;
  using File = google::protobuf::FileDescriptor;

  static constexpr size_t kMaxBytes = 16 << 10;

  grpc::Status Serve(Call* call) const {
    while (true) {
      Response response;
      Request& request = *response.mutable_original_request();
      BoundedRequest bounded{.message = &request, .max_bytes = kMaxBytes};
      if (!call->Read(&bounded)) return ToGrpcStatus(bounded.status);
      response.set_valid_host(request.host());
      if (const absl::Status status = Answer(request, &response);
          !status.ok()) {
        auto* const error = response.mutable_error_response();
        error->set_error_code(static_cast<int>(status.code()));
        error->set_error_message(std::string(status.message()));
      }
      if (!call->Write(response)) return grpc::Status::CANCELLED;
    }
  }

  absl::Status Answer(const Request& request, Response* response) const {
    const auto& pool = *google::protobuf::DescriptorPool::generated_pool();
    switch (request.message_request_case()) {
      case Request::kListServices:
        for (const std::string& name : services_) {
          response->mutable_list_services_response()->add_service()->set_name(
              name);
        }
        return absl::OkStatus();
      case Request::kFileByFilename:
        return Describe(pool.FindFileByName(request.file_by_filename()),
                        response);
      case Request::kFileContainingSymbol:
        return Describe(
            pool.FindFileContainingSymbol(request.file_containing_symbol()),
            response);
      // The messages are proto3, and have no extensions.
      case Request::kFileContainingExtension:
        return absl::NotFoundError("there is no such extension");
      case Request::kAllExtensionNumbersOfType: {
        const std::string& type = request.all_extension_numbers_of_type();
        if (pool.FindMessageTypeByName(type) == nullptr) {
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

  // The file, followed by all that it imports.
  static absl::Status Describe(const File* file, Response* response) {
    if (file == nullptr)
      return absl::NotFoundError("there is no such file or symbol");
    std::vector<const File*> files = {file};
    for (size_t next = 0; next < files.size(); ++next) {
      google::protobuf::FileDescriptorProto proto;
      files[next]->CopyTo(&proto);
      response->mutable_file_descriptor_response()->add_file_descriptor_proto(
          proto.SerializeAsString());
      for (int i = 0; i < files[next]->dependency_count(); ++i) {
        const File* const imported = files[next]->dependency(i);
        if (std::find(files.begin(), files.end(), imported) == files.end()) {
          files.push_back(imported);
        }
      }
    }
    return absl::OkStatus();
  }

  std::vector<std::string> services_;
};

}  // namespace

std::unique_ptr<grpc::Service> MakeReflectionService(
    std::vector<std::string> services) {
  return std::make_unique<ReflectionService>(std::move(services));
}

}  // namespace kv739::server
