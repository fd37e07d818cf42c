// Parses the request of a gRPC call within bounds that gRPC does not enforce.
//
// gRPC 1.51 limits the size of a message as it is sent. It would decompress a
// few megabytes into gigabytes, and protobuf needs up to 50 bytes for a field
// of two; both happen before the caller is authenticated. So the server turns
// gRPC's decompression off, and reads every request as a BoundedRequest.
#ifndef KV739_SERVER_RPC_BOUNDED_REQUEST_H_
#define KV739_SERVER_RPC_BOUNDED_REQUEST_H_

#include <google/protobuf/message.h>
#include <grpcpp/impl/codegen/serialization_traits.h>
#include <grpcpp/support/byte_buffer.h>
#include <grpcpp/support/status.h>

#include "absl/status/status.h"

namespace kv739::server {

// Also after decompression. Streams of clients send up to 16 MiB.
inline constexpr int kMaxRequestBytes = (16 << 20) + (1 << 20);
// At all levels together: 16 for each operation of the largest batch.
inline constexpr int kMaxRequestFields = 1 << 20;

struct BoundedRequest {
  // Empties `buffer`.
  grpc::Status Parse(grpc::ByteBuffer* buffer);

  google::protobuf::Message* message = nullptr;
  size_t max_bytes = kMaxRequestBytes;
  // The owner rejects a request beyond the bounds, so Parse() lets it pass.
  // Otherwise gRPC ends a call whose first message fails with INTERNAL.
  bool owner_rejects = false;
  // RESOURCE_EXHAUSTED: beyond the bounds. INVALID_ARGUMENT: malformed.
  absl::Status status;
};

}  // namespace kv739::server

template <>
class grpc::SerializationTraits<kv739::server::BoundedRequest> {
 public:
  static Status Deserialize(ByteBuffer* buffer,
                            kv739::server::BoundedRequest* request) {
    return request->Parse(buffer);
  }
};

#endif  // KV739_SERVER_RPC_BOUNDED_REQUEST_H_
