#include "server/frontend/grpc/key_value_service.h"

#include <atomic>
#include <optional>
#include <string>
#include <utility>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "kv/apply/session_table.h"
#include "kv/request/request_keys.h"
#include "raft/planted.h"
#include "server/frontend/grpc/data_call.h"
#include "server/frontend/grpc/kv_store_codec.h"
#include "server/frontend/grpc/operation_codec.h"
#include "server/frontend/grpc/range_calls.h"
#include "server/rpc/grpc_status.h"

namespace kv739::server {
namespace {

constexpr char kForwardHint[] =
    "; to have any server forward the call, set forward: true in the request "
    "or the metadata kv739-forward: true";

// Empty if the metadata is not a boolean.
std::optional<bool> WantsForwarding(const grpc::ServerContext& context,
                                    bool by_default) {
  const auto found = context.client_metadata().find(kForwardMetadata);
  if (found == context.client_metadata().end()) return by_default;
  bool wanted = false;
  if (!absl::SimpleAtob({found->second.data(), found->second.size()}, &wanted))
    return std::nullopt;
  return wanted;
}

// The requests of KVStore have no such field.
template <typename Request>
bool SetsForward(const Request& request) {
  if constexpr (requires { request.forward(); }) {
    return request.forward();
  } else {
    return false;
  }
}

// Another server may do what this one cannot. All three promise that nothing
// was done.
bool IsForOthers(const kv::Result& reply) {
  return reply.code == kv::Code::kNotLeader ||
         (reply.code == kv::Code::kWrongGroup && !reply.settled) ||
         reply.code == kv::Code::kUnavailable;
}

// Whom to ask for a group that is not here, since its leader is not known here
// either. Another one each time: some may be away. "": there is no such group.
std::string SomeMember(const kv::ClusterMap& map, raft::GroupId group) {
  static std::atomic<uint32_t> turn{0};
  const kv::GroupInfo* info = map.FindGroup(group);
  if (info == nullptr || info->members.empty()) return "";
  const kv::NodeInfo* node =
      map.FindNode(info->members[turn.fetch_add(1, std::memory_order_relaxed) %
                                 info->members.size()]);
  return node != nullptr ? node->address.ToString() : "";
}

// The group of any key can be the home of a transaction that only reads, so it
// needs no forwarding if this server leads one. Returns such a key, or null.
const std::string* FindLocalHome(RequestHandler* handler, raft::NodeId self,
                                 const Operation& operation) {
  if (operation.action != kv::Action::kReadTransaction || operation.TakesTurn())
    return nullptr;
  const std::shared_ptr<const kv::ClusterMap> map = handler->map();
  const std::string* key = nullptr;
  const auto is_led_here = [&](const kv::Step& step) {
    key = &step.key;
    return handler->LeaderOf(map->OwnerOf(map->SlotOf(*key))) == self;
  };
  return kv::AnyStep(operation, is_led_here) ? key : nullptr;
}

// Sets the group of a request for keys, and returns true, if another server is
// known to lead it. The handler would only redirect such a request.
bool RouteToOtherLeader(RequestHandler* handler, raft::NodeId self,
                        Operation* operation) {
  if (operation->stale || !(operation->HasKey() || operation->IsTransaction()))
    return false;
  const std::shared_ptr<const kv::ClusterMap> map = handler->map();
  const raft::GroupId group = map->OwnerOf(map->SlotOf(operation->key));
  const raft::NodeId leader = handler->LeaderOf(group);
  if (!leader || leader == self || !kv::Validate(*operation).ok()) return false;
  // The handler finds the group of a session whose key has moved.
  if (operation->session != 0 &&
      !kv::IsSessionOf(group, operation->session, kv::kMaxSessionsOpened)) {
    return false;
  }
  operation->group = group;
  return true;
}

// A unary call that is its own sink: no allocation between request and
// answer.
template <typename Request, typename Response>
class KeyValueCall final : public DataCall<Request, Response>,
                           public ForwardedCaller {
 public:
  KeyValueCall(AnyUnaryPool* pool, StreamLimits limits, raft::NodeId self,
               bool forward_by_default)
      : DataCall<Request, Response>(pool, std::move(limits)),
        self_(self),
        forward_by_default_(forward_by_default) {}

  void Start() {
    const Dispatcher* const dispatcher = this->loop()->dispatcher();
    const std::optional<bool> wanted =
        SetsForward(this->request())
            ? true
            : WantsForwarding(this->context(), forward_by_default_);
    wants_forward_ = wanted.value_or(false);
    may_forward_ = dispatcher->can_forward() &&
                   (wants_forward_ || KV739_PLANTED(A3_grpc_forwards_unasked));
    Operation operation;
    absl::Status valid = DecodeRequest(&this->request(), &operation);
    if (!wanted) {
      valid = absl::InvalidArgumentError(
          "the metadata kv739-forward must be true or false");
    }
    if (!this->Accept(valid)) return;
    // Only the embedded client can find the replicas that have a view.
    if (operation.InView() || operation.action == kv::Action::kView)
        [[unlikely]] {
      if (!dispatcher->can_forward()) return this->Fail(NoEmbeddedClient());
      return Forward(std::move(operation));
    }
    RequestHandler* const handler = this->loop()->handler();
    const std::string* const home =
        may_forward_ ? FindLocalHome(handler, self_, operation) : nullptr;
    if (may_forward_ && home == nullptr &&
        RouteToOtherLeader(handler, self_, &operation)) {
      this->loop()->HoldForwardedCalls();
      return Forward(std::move(operation));
    }
    if (may_forward_ && !KV739_PLANTED(A3_grpc_forwards_an_emptied_request)) {
      kept_ = operation;
      // Routing changes a scan.
      if (kept_.scan)
        kept_.scan = std::make_shared<kv::ScanRequest>(*kept_.scan);
    }
    if (home != nullptr) operation.key = *home;
    operation.sink =
        std::static_pointer_cast<KeyValueCall>(this->shared_from_this());
    operation.start_nanos = this->loop()->now_nanos();
    const std::optional<kv::Result> rejection = dispatcher->Add(
        this->sender(), std::move(operation), this->loop()->batch());
    if (!rejection) return;
    kept_ = {};
    this->Fail(*rejection);
  }

  void Deliver(kv::Result reply) override {
    kv::Request kept = std::exchange(kept_, {});
    this->CountUntilSent(&reply);
    if (reply.ok()) EncodeResponse(&reply, &this->response());
    if (reply.ok()) return this->Succeed();
    // What follows needs the server, which may have ended before the answer.
    OpPass pass(&this->shared()->gate);
    if (!pass) return;
    if (may_forward_ && IsForOthers(reply)) {
      // A write with a session goes to that session's group, not the key's.
      kept.group = reply.group;
      return Forward(Operation{std::move(kept)});
    }
    if (reply.code == kv::Code::kWrongGroup && reply.leader.empty() &&
        !reply.settled) {
      reply.leader = SomeMember(*this->loop()->handler()->map(), reply.group);
    }
    if (this->loop()->dispatcher()->can_forward() && !wants_forward_ &&
        !reply.leader.empty() && IsForOthers(reply)) {
      absl::StrAppend(&reply.message, kForwardHint);
    }
    this->Fail(reply);
  }
  void Flush() override {}
  bool IsAwaited() const override { return !this->cancelled(); }

 private:
  // Once: the answer to it is the caller's.
  void Forward(Operation operation) {
    may_forward_ = false;
    wants_forward_ = true;
    this->loop()->dispatcher()->Execute(
        this->sender(), std::move(operation),
        std::static_pointer_cast<KeyValueCall>(this->shared_from_this()),
        this->TimeLeft());
  }

  const raft::NodeId self_;
  const bool forward_by_default_;
  // Of whoever has the operation.
  kv::Request kept_;  // to be forwarded if the handler refuses it
  bool wants_forward_ = false;
  bool may_forward_ = false;
};

}  // namespace

template <typename Call, typename... Arguments>
void KeyValueService::AddPool(UnaryMethods* service, absl::string_view name,
                              int armed, Arguments... arguments) {
  using Pool =
      UnaryPool<typename Call::RequestType, typename Call::ResponseType>;
  pools_.push_back(std::make_shared<Pool>(
      loop_, armed, limits_.max_calls, service, name,
      [](typename Pool::Call* call) { static_cast<Call*>(call)->Start(); },
      [stream = limits_.stream, arguments...](AnyUnaryPool* pool) {
        return std::make_shared<Call>(pool, stream, arguments...);
      }));
}

template <typename Request, typename Response>
void KeyValueService::AddMethod(UnaryMethods* service, absl::string_view name,
                                int armed, bool forward_by_default) {
  AddPool<KeyValueCall<Request, Response>>(service, name, armed, self_,
                                           forward_by_default);
}

KeyValueService::KeyValueService(RpcLoop* loop, const KeyValueLimits& limits,
                                 raft::NodeId self, bool forward_by_default)
    : loop_(loop),
      limits_(limits),
      watches_(loop, &service_, limits.watch),
      self_(self) {
  const bool forward = forward_by_default;
  const int many = limits.armed_calls;
  const int few = kOtherArmedCalls;
  AddMethod<v1::GetRequest, v1::GetResponse>(&service_, "Get", many, forward);
  AddMethod<v1::PutRequest, v1::WriteResponse>(&service_, "Put", many, forward);
  AddMethod<v1::ExecuteRequest, v1::ExecuteResponse>(&service_, "Execute", many,
                                                     forward);
  AddMethod<v1::TxnRequest, v1::TxnResponse>(&service_, "Txn", many, forward);
  AddMethod<v1::DeleteRequest, v1::WriteResponse>(&service_, "Delete", few,
                                                  forward);
  AddMethod<v1::AppendRequest, v1::WriteResponse>(&service_, "Append", few,
                                                  forward);
  AddMethod<v1::CompareAndSwapRequest, v1::WriteResponse>(
      &service_, "CompareAndSwap", few, forward);
  AddMethod<v1::CompareAndDeleteRequest, v1::WriteResponse>(
      &service_, "CompareAndDelete", few, forward);
  AddMethod<v1::OpenSessionRequest, v1::OpenSessionResponse>(
      &service_, "OpenSession", few, forward);
  AddMethod<v1::ScanRequest, v1::ScanResponse>(&service_, "Scan", few, forward);
  AddMethod<v1::ViewRequest, v1::ViewResponse>(&service_, "View", few, forward);
  AddPool<RangeCall>(&service_, "Range", few);
  AddPool<RangeJobCall<v1::CountRangeRequest>>(&service_, "CountRange", few);
  AddPool<RangeJobCall<v1::DeleteRangeRequest>>(&service_, "DeleteRange", few);
  AddMethod<kvstore::GetRequest, kvstore::GetResponse>(
      &kv_store_, "Get", few, /*forward_by_default=*/true);
  AddMethod<kvstore::PutRequest, kvstore::PutResponse>(
      &kv_store_, "Put", few, /*forward_by_default=*/true);
}

KeyValueService::~KeyValueService() = default;

void KeyValueService::Start() {
  for (const auto& pool : pools_) pool->Start();
  for (int i = 0; i < kArmedStreams; ++i) ArmStream();
  watches_.Start();
}

void KeyValueService::ArmStream() {
  auto self = std::make_shared<std::weak_ptr<OperationStream>>();
  auto stream = std::make_shared<OperationStream>(
      loop_, limits_.stream,
      OperationStream::Hooks{
          [this] { ArmStream(); },
          [this, self] { streams_.erase(self->lock()); },
      });
  *self = stream;
  streams_.insert(stream);
  stream->Arm(&service_);
}

void KeyValueService::EndStreams(const std::string& why) {
  for (const std::shared_ptr<OperationStream>& stream : streams_) {
    stream->End(why);
  }
  watches_.EndAll(why);
}

void KeyValueService::Release() {
  for (const auto& pool : pools_) pool->Release();
  for (const std::shared_ptr<OperationStream>& stream : streams_) {
    stream->Release();
  }
  watches_.Release();
}

}  // namespace kv739::server
