// Short ways for tests to write transactions and to watch over gRPC.
#ifndef KV739_TESTS_SUPPORT_GRPC_REQUESTS_H_
#define KV739_TESTS_SUPPORT_GRPC_REQUESTS_H_

#include <grpcpp/grpcpp.h>

#include <chrono>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "kv739/v1/kv.grpc.pb.h"

namespace kv739::test {

inline v1::ExecuteRequest ExecuteOf(v1::ExecuteRequest::Action action,
                                    const std::string& key,
                                    const std::string& value = "") {
  v1::ExecuteRequest request;
  request.set_action(action);
  request.set_key(key);
  request.set_value(value);
  return request;
}

// It is forwarded, and compares whether the keys of `if_absent` are absent.
inline v1::TxnRequest TxnOf(
    const std::vector<std::string>& if_absent,
    const std::vector<v1::ExecuteRequest>& then_operations,
    const std::vector<v1::ExecuteRequest>& else_operations = {}) {
  v1::TxnRequest request;
  for (const std::string& key : if_absent) {
    v1::Comparison* const comparison = request.add_comparisons();
    comparison->set_key(key);
    comparison->set_exists(false);
  }
  for (const auto& one : then_operations) *request.add_then_operations() = one;
  for (const auto& one : else_operations) *request.add_else_operations() = one;
  request.set_forward(true);
  return request;
}

inline v1::WatchRequest WatchOfPrefix(const std::string& prefix) {
  v1::WatchRequest request;
  request.set_prefix(prefix);
  return request;
}

// The constructor waits for the first response, or for the end of the stream.
class GrpcWatch {
 public:
  GrpcWatch(const std::shared_ptr<grpc::Channel>& channel,
            const v1::WatchRequest& request) {
    context_.set_deadline(std::chrono::system_clock::now() +
                          std::chrono::seconds(60));
    reader_ = v1::KeyValue::NewStub(channel)->Watch(&context_, request);
    Read();
  }

  // Waits for at least `count` events, or for the end of the stream.
  std::vector<v1::WatchEvent> Take(size_t count) {
    while (open_ && events_.size() < count) Read();
    return std::exchange(events_, {});
  }
  // OK while the stream is open.
  const grpc::Status& status() const { return status_; }
  const std::string& cursor() const { return cursor_; }
  const grpc::ClientContext& context() const { return context_; }

 private:
  void Read() {
    v1::WatchResponse response;
    open_ = reader_->Read(&response);
    if (!open_) {
      status_ = reader_->Finish();
      return;
    }
    events_.insert(events_.end(), response.events().begin(),
                   response.events().end());
    cursor_ = response.cursor();
  }

  grpc::ClientContext context_;
  std::unique_ptr<grpc::ClientReader<v1::WatchResponse>> reader_;
  bool open_ = true;
  grpc::Status status_;
  std::vector<v1::WatchEvent> events_;
  std::string cursor_;
};

}  // namespace kv739::test

#endif  // KV739_TESTS_SUPPORT_GRPC_REQUESTS_H_
