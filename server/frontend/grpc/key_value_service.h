// kv739.v1.KeyValue and its minimal form kvstore.KVStore: turns calls into
// operations for the handler and replies into answers. Limits on keys and
// values are the handler's.
//
// A unary call that another server has to answer is forwarded if it asks for
// that: at once if that leader is known, and otherwise when the handler has
// refused it. Streams always get redirects: servers forward over them, so no
// operation is forwarded twice. Ranges are in range_calls.h.
//
// Threads: everything in the loop's thread, but Start() before it runs and
// Release() after it has ended.
#ifndef KV739_SERVER_KEY_VALUE_SERVICE_H_
#define KV739_SERVER_KEY_VALUE_SERVICE_H_

#include <memory>
#include <string>
#include <vector>

#include "absl/container/flat_hash_set.h"
#include "kv739/kvstore/kvstore.grpc.pb.h"
#include "kv739/v1/kv.grpc.pb.h"
#include "server/frontend/grpc/operation_stream.h"
#include "server/frontend/grpc/watch_streams.h"
#include "server/rpc/rpc_loop.h"
#include "server/rpc/unary_call.h"

namespace kv739::server {

struct KeyValueLimits {
  // Calls of Get, Put, Execute and Txn that each wait for a request at any
  // time; the other methods have kOtherArmedCalls.
  int armed_calls = 256;
  // Of each method, running; beyond it OVERLOADED.
  int max_calls = 16384;
  StreamLimits stream;
  WatchLimits watch;
};

// Metadata of a call: "true" forwards it as `forward` in its request does, and
// "false" overrides the server's default.
inline constexpr char kForwardMetadata[] = "kv739-forward";

class KeyValueService {
 public:
  KeyValueService(RpcLoop* loop, const KeyValueLimits& limits,
                  raft::NodeId self, bool forward_by_default);
  ~KeyValueService();

  grpc::Service* service() { return &service_; }
  grpc::Service* kv_store() { return &kv_store_; }
  void Start();
  void Tick() { watches_.Tick(); }
  // Streams end when what is under way is answered.
  void EndStreams(const std::string& why);
  void Release();

 private:
  static constexpr int kOtherArmedCalls = 16;
  static constexpr int kArmedStreams = 4;

  // `arguments` follow the pool and the limits in the constructor of `Call`.
  template <typename Call, typename... Arguments>
  void AddPool(UnaryMethods* service, absl::string_view name, int armed,
               Arguments... arguments);
  template <typename Request, typename Response>
  void AddMethod(UnaryMethods* service, absl::string_view name, int armed,
                 bool forward_by_default);
  void ArmStream();

  RpcLoop* const loop_;
  const KeyValueLimits limits_;
  UnaryService<v1::KeyValue> service_{CallerMust::kNothing};
  UnaryService<kvstore::KVStore> kv_store_{CallerMust::kNothing};
  std::vector<std::shared_ptr<AnyUnaryPool>> pools_;  // one for each method
  absl::flat_hash_set<std::shared_ptr<OperationStream>> streams_;
  WatchStreams watches_;
  const raft::NodeId self_;
};

}  // namespace kv739::server

#endif  // KV739_SERVER_KEY_VALUE_SERVICE_H_
