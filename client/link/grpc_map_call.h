// One question for the cluster map to one server, on a completion queue. Where
// the map does not have the address that the server is reached at, the server
// is asked for its name, too: clients may spell it otherwise.
#ifndef KV739_CLIENT_LINK_GRPC_MAP_CALL_H_
#define KV739_CLIENT_LINK_GRPC_MAP_CALL_H_

#include <grpcpp/grpcpp.h>

#include <functional>
#include <memory>
#include <string>
#include <utility>

#include "client/link/grpc_call.h"
#include "client/node_stream.h"
#include "kv/cluster/cluster_map.h"
#include "kv739/v1/cluster.pb.h"

namespace kv739::client {

class GrpcMapCall : public Completion {
 public:
  // `queue` outlives it. `done` is called once, on the queue's
  // thread, after Start(); it may destroy this.
  GrpcMapCall(const std::string& address,
              std::shared_ptr<grpc::Channel> channel,
              grpc::CompletionQueue* queue, std::function<void()> done);

  void Start();
  // Any thread, after Start(): `done` is called soon.
  void Cancel();

  // Once it is done: the map, nullptr when there is none, and the server's name
  // when the map does not have its address.
  std::unique_ptr<kv::ClusterMap> TakeMap() { return std::move(map_); }
  const std::string& name() const { return name_; }

 private:
  template <typename Response>
  struct Question {
    grpc::ClientContext context;
    Response response;
    grpc::Status status;
    std::unique_ptr<grpc::ClientAsyncResponseReader<Response>> rpc;
  };

  void Done(bool ok) override;
  void AskName();

  const std::string address_;
  const std::shared_ptr<grpc::Channel> channel_;
  grpc::CompletionQueue* const queue_;
  std::function<void()> done_;
  Question<v1::GetMapResponse> ask_map_;
  Question<v1::GetStatusResponse> ask_name_;
  std::unique_ptr<kv::ClusterMap> map_;
  std::string name_;
};

}  // namespace kv739::client

#endif  // KV739_CLIENT_LINK_GRPC_MAP_CALL_H_
