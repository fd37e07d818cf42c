#include "server/frontend/grpc/key_value_service.h"

#include <atomic>
#include <optional>
#include <string>
#include <utility>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "server/auth/session_caller.h"
#include "server/frontend/grpc/operation_codec.h"
#include "server/rpc/grpc_status.h"

namespace kv739::server {
namespace {

// Smaller responses are bounded by the number of calls.
constexpr uint64_t kCountedResponseBytes = 16 << 10;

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

// Another server may do what this one cannot. All three promise that nothing
// was done.
bool IsForOthers(const Reply& reply) {
  return reply.code == ReplyCode::kNotLeader ||
         (reply.code == ReplyCode::kWrongGroup && !reply.settled) ||
         reply.code == ReplyCode::kUnavailable;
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

// A unary call that is its own sink: no allocation between request and
// answer.
template <typename Request, typename Response>
class KeyValueCall final : public UnaryCall<Request, Response>,
                           public ForwardedCaller {
 public:
  using Base = UnaryCall<Request, Response>;
  KeyValueCall(AnyUnaryPool* pool, Forwarding forwarding, StreamLimits limits)
      : Base(pool), forwarding_(forwarding), limits_(std::move(limits)) {}

  void Start() {
    const std::optional<bool> wanted =
        this->request().forward()
            ? true
            : WantsForwarding(this->context(), forwarding_.by_default);
    wants_forward_ = wanted.value_or(false);
    may_forward_ = forwarding_.forwarder != nullptr && wants_forward_;
    Operation operation;
    if (may_forward_) {
      // The request stays whole for whoever can answer it.
      Request copy = this->request();
      DecodeRequest(&copy, &operation);
    } else {
      DecodeRequest(&this->request(), &operation);
    }
    if (!wanted) {
      Deliver(RefusedReply(operation, ReplyCode::kInvalidArgument,
                           "the metadata kv739-forward must be true or false"));
      return;
    }
    if (this->shared()->stopping.load()) {
      may_forward_ = false;
      Deliver(RefusedReply(operation, ReplyCode::kUnavailable,
                           "server is stopping"));
      return;
    }
    if (this->overloaded()) {
      Deliver(RefusedReply(operation, ReplyCode::kOverloaded,
                           "too many calls are in progress"));
      return;
    }
    if (const absl::Status may = Permitted(operation); !may.ok()) {
      may_forward_ = false;
      Fail(RefusedReply(operation, ReplyCode::kDenied,
                        std::string(may.message())),
           ToGrpcStatus(may));
      return;
    }
    operation.session_caller = SessionCallerOf(caller_);
    operation.sink =
        std::static_pointer_cast<KeyValueCall>(this->shared_from_this());
    operation.start_nanos = this->loop()->now_nanos();
    this->loop()->AddOperation(std::move(operation));
  }

  void Deliver(Reply reply) override {
    if (reply.data_bytes() >= kCountedResponseBytes) CountUntilSent(&reply);
    if (reply.code == ReplyCode::kOk) {
      EncodeResponse(&reply, &this->response());
      this->Finish(grpc::Status::OK);
      return;
    }
    // What follows needs the server, which may have ended before the answer.
    OpPass pass(&this->shared()->gate);
    if (!pass) return;
    if (may_forward_ && IsForOthers(reply)) {
      Forward(reply.group);
      return;
    }
    if (reply.code == ReplyCode::kWrongGroup && reply.leader.empty() &&
        !reply.settled) {
      reply.leader = SomeMember(*this->loop()->handler()->map(), reply.group);
    }
    if (forwarding_.forwarder != nullptr && !wants_forward_ &&
        !reply.leader.empty() && IsForOthers(reply)) {
      absl::StrAppend(&reply.message, kForwardHint);
    }
    Fail(reply, ToStatus(reply));
  }
  void Flush() override {}
  bool IsAwaited() const override { return !this->cancelled(); }
  std::shared_ptr<const std::string> PassOn() override {
    const Access& access = this->loop()->callers()->access();
    if (access.tls() == nullptr) return nullptr;  // peer() takes time
    return access.PassOn({caller_, this->context().peer()});
  }

 private:
  // gRPC would queue any amount for a client that does not read.
  void CountUntilSent(Reply* reply) {
    if (!TotalHasRoomFor(limits_, *reply)) return DropResult(reply);
    const uint64_t bytes = reply->data_bytes();
    limits_.total_bytes->fetch_add(bytes, std::memory_order_relaxed);
    this->RunAfterwards([total = limits_.total_bytes, bytes] {
      total->fetch_sub(bytes, std::memory_order_relaxed);
    });
  }
  void Fail(const Reply& reply, const grpc::Status& status) {
    v1::Error error;
    EncodeError(reply, &error);
    this->AddTrailer(kErrorTrailer, error.SerializeAsString());
    this->Finish(status);
  }
  absl::Status Permitted(const Operation& operation) {
    Callers* const callers = this->loop()->callers();
    if (callers->access().tls() == nullptr) return absl::OkStatus();
    const absl::StatusOr<Caller> caller = callers->Of(this->context());
    absl::Status may = caller.ok() ? callers->access().Check(*caller, operation)
                                   : caller.status();
    caller_ = caller.value_or(nullptr);
    if (!may.ok()) {
      callers->access().Note(caller_, this->context().peer(),
                             OpName(operation.kind), operation.key, may);
    }
    return may;
  }
  // Once: the answer to it is the caller's.
  void Forward(raft::GroupId group) {
    may_forward_ = false;
    Operation operation;
    DecodeRequest(&this->request(), &operation);
    forwarding_.forwarder->Forward(
        std::move(operation),
        std::static_pointer_cast<KeyValueCall>(this->shared_from_this()), group,
        this->TimeLeft());
  }

  const Forwarding forwarding_;
  const StreamLimits limits_;
  // Of whoever has the operation.
  bool wants_forward_ = false;
  bool may_forward_ = false;
  Caller caller_;
};

template <typename Request, typename Response>
UnaryPool<Request, Response> MakePool(RpcLoop* loop, int armed,
                                      const KeyValueLimits& limits,
                                      Forwarding forwarding,
                                      UnaryMethods* methods,
                                      absl::string_view method) {
  using Call = KeyValueCall<Request, Response>;
  return UnaryPool<Request, Response>(
      loop, armed, limits.max_calls, methods, method,
      [](UnaryCall<Request, Response>* call) {
        static_cast<Call*>(call)->Start();
      },
      [forwarding, stream = limits.stream](AnyUnaryPool* pool) {
        return std::make_shared<Call>(pool, forwarding, stream);
      });
}

}  // namespace

KeyValueService::KeyValueService(RpcLoop* loop, const KeyValueLimits& limits,
                                 Forwarding forwarding)
    : loop_(loop),
      limits_(limits),
      get_(MakePool<v1::GetRequest, v1::GetResponse>(
          loop, limits.armed_calls, limits, forwarding, &service_, "Get")),
      put_(MakePool<v1::PutRequest, v1::WriteResponse>(
          loop, limits.armed_calls, limits, forwarding, &service_, "Put")),
      delete_(MakePool<v1::DeleteRequest, v1::WriteResponse>(
          loop, kOtherArmedCalls, limits, forwarding, &service_, "Delete")),
      append_(MakePool<v1::AppendRequest, v1::WriteResponse>(
          loop, kOtherArmedCalls, limits, forwarding, &service_, "Append")),
      compare_and_swap_(MakePool<v1::CompareAndSwapRequest, v1::WriteResponse>(
          loop, kOtherArmedCalls, limits, forwarding, &service_,
          "CompareAndSwap")),
      compare_and_delete_(
          MakePool<v1::CompareAndDeleteRequest, v1::WriteResponse>(
              loop, kOtherArmedCalls, limits, forwarding, &service_,
              "CompareAndDelete")),
      open_session_(MakePool<v1::OpenSessionRequest, v1::OpenSessionResponse>(
          loop, kOtherArmedCalls, limits, forwarding, &service_,
          "OpenSession")),
      scan_(MakePool<v1::ScanRequest, v1::ScanResponse>(
          loop, kOtherArmedCalls, limits, forwarding, &service_, "Scan")) {}

KeyValueService::~KeyValueService() = default;

void KeyValueService::Start() {
  get_.Start();
  put_.Start();
  delete_.Start();
  append_.Start();
  compare_and_swap_.Start();
  compare_and_delete_.Start();
  open_session_.Start();
  scan_.Start();
  for (int i = 0; i < kArmedStreams; ++i) ArmStream();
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

void KeyValueService::BeginStop() {
  for (const std::shared_ptr<OperationStream>& stream : streams_) {
    stream->BeginStop();
  }
}

void KeyValueService::Release() {
  get_.Release();
  put_.Release();
  delete_.Release();
  append_.Release();
  compare_and_swap_.Release();
  compare_and_delete_.Release();
  open_session_.Release();
  scan_.Release();
  for (const std::shared_ptr<OperationStream>& stream : streams_) {
    stream->Release();
  }
}

}  // namespace kv739::server
