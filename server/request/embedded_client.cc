#include "server/request/embedded_client.h"

#include <algorithm>
#include <array>
#include <atomic>
#include <mutex>
#include <string>
#include <utility>

#include "absl/base/thread_annotations.h"
#include "absl/container/flat_hash_map.h"
#include "absl/strings/str_cat.h"
#include "client/runtime/client.h"
#include "kv/base/invariant.h"
#include "kv/base/plural.h"
#include "server/auth/session_caller.h"
#include "server/request/local_link.h"

namespace kv739::server {
namespace {

// What a call takes beside its key and value.
constexpr uint64_t kCallBytes = 512;
// A range also holds the pages of some groups while it waits for others.
constexpr uint64_t kRangeCallBytes = 64 << 10;
// The answer is on its way so long before the caller gives up, or a tenth of
// the time that it waits.
constexpr absl::Duration kMargin = absl::Milliseconds(50);
// A connection closes after one to two such periods without a request.
constexpr absl::Duration kUnusedConnectionTime = absl::Seconds(30);

absl::Duration PatienceFor(absl::Duration time_left) {
  if (time_left == absl::InfiniteDuration()) return kDefaultPatience;
  return std::min(time_left - std::min(time_left / 10, kMargin),
                  kLongestPatience);
}

// Calls under way and what they hold.
struct Load {
  uint32_t calls = 0;
  uint64_t bytes = 0;

  void Add(uint64_t b) {
    ++calls;
    bytes += b;
  }
  void Remove(uint64_t b) {
    --calls;
    bytes -= b;
  }
};

// gRPC has no codes for the client's own errors. Nothing was done, and the last
// reason is the one to act on.
void UseServerCode(kv::Result* result) {
  if (result->code != kv::Code::kTimeout && result->code != kv::Code::kClosed &&
      result->code != kv::Code::kUnavailable) {
    return;
  }
  result->code = result->cause == kv::Code::kOverloaded
                     ? kv::Code::kOverloaded
                     : kv::Code::kUnavailable;
}

class EmbeddedClientImpl : public EmbeddedClient {
 public:
  EmbeddedClientImpl(const MapHolder* maps, Options options)
      : maps_(maps), options_(std::move(options)) {}
  ~EmbeddedClientImpl() override { EmbeddedClientImpl::Stop(); }

  void Start(const SubmitLocally& submit) override;
  void Forward(ForwardedCall forwarded) override;
  void Hold(bool hold) override;
  void NoteLeadership(raft::GroupId group) override;
  std::shared_ptr<kv::PagePool> watch_pages() const override {
    return watch_pages_;
  }
  bool IsConnected(const std::string& address) override {
    const std::lock_guard lock(mutex_);
    return client_ != nullptr && client_->IsConnected(address);
  }
  void OnNewMap() override;
  void Tick(absl::Time now) override;
  void Stop() override;

 private:
  class Call;

  // Counts the call as in flight and returns the client, or sets its result.
  client::Client* Admit(Call* call) ABSL_LOCKS_EXCLUDED(mutex_);
  client::Client* ClientFor(bool watches) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  // Why there is no room for the call, or "".
  std::string TakeRoom(const Call& call) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void LeaveRoom(const Call& call) ABSL_LOCKS_EXCLUDED(mutex_);
  std::unique_ptr<client::Client> MakeClient(size_t max_pending)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void Submit(std::vector<Operation> operations);
  kv::SessionCaller SessionCallerFor(const client::Operation& operation) const;

  const MapHolder* const maps_;
  const Options options_;
  const std::shared_ptr<kv::PagePool> watch_pages_ =
      std::make_shared<kv::PagePool>(options_.limits.watch_bytes);
  Poller local_thread_;
  SubmitLocally submit_;  // set before started_
  std::atomic<bool> started_{false};
  std::atomic<bool> held_{false};

  mutable std::mutex mutex_;
  bool stopped_ ABSL_GUARDED_BY(mutex_) = false;
  absl::Time next_close_ ABSL_GUARDED_BY(mutex_) = absl::InfinitePast();
  uint32_t http_calls_ ABSL_GUARDED_BY(mutex_) = 0;
  uint32_t redis_calls_ ABSL_GUARDED_BY(mutex_) = 0;
  uint32_t watch_calls_ ABSL_GUARDED_BY(mutex_) = 0;
  Load load_ ABSL_GUARDED_BY(mutex_);
  absl::flat_hash_map<raft::GroupId, Load> group_loads_ ABSL_GUARDED_BY(mutex_);
  // Made with the first call: many servers never have one.
  std::unique_ptr<client::Client> client_ ABSL_GUARDED_BY(mutex_);
  std::unique_ptr<client::Client> watch_client_ ABSL_GUARDED_BY(mutex_);
};

class EmbeddedClientImpl::Call : public client::Operation {
 public:
  Call(EmbeddedClientImpl* owner, ForwardedCall* from)
      : client::Operation(std::move(from->operation)),
        of_watch(from->of_watch),
        of_grpc(from->front_end == FrontEnd::kGrpc && !of_watch),
        of_redis(from->front_end == FrontEnd::kRedis),
        counted_in(request.group),
        session_caller(from->operation.session_caller),
        charge_(from->operation.charge),
        owner_(owner),
        caller_(std::move(from->caller)),
        quick_(caller_->IsQuick()) {
    requester = std::move(from->requester);
  }

  uint64_t bytes() const {
    if (request.IsRange()) return kRangeCallBytes;
    return kCallBytes + request.bytes();
  }
  void Finished() override {
    owner_->LeaveRoom(*this);
    Answer();
  }
  void Answer() {
    KV739_KV_CHECK(!std::exchange(answered_, true), "a call is answered twice");
    if (result.code == kv::Code::kTimeout && EndsEarly()) {
      result = kv::Failure(kv::Code::kOverloaded, LastProblem(), LastSubcode());
    }
    result.label = kv::Label::Of(request);
    result.group = request.group;
    result.map_epoch = owner_->maps_->epoch();
    if (result.ok()) result.leader = *server;
    if (of_grpc) {
      UseServerCode(&result);
      ++owner_->options_.counts
            ->forwarded[result.label.index()][static_cast<size_t>(result.code)];
    }
    SettleCharge(charge_, result);
    caller_->Deliver(std::move(result));
    caller_->Flush();
  }
  // Otherwise Finished() is called on the client's own thread. Large pages of
  // events must not queue for that, outside the limit of `watch_pages_`.
  bool IsWaitedFor() const override {
    return quick_ || (of_watch && result.data_bytes() >= kv::kLargeValueBytes);
  }
  bool IsAbandoned() const override {
    return !caller_->IsAwaited() || EndsEarly();
  }
  // On a full disk, a retry would hold up the reads and deletes of the same
  // Redis connection. For a busy holder, the executor waits itself.
  bool EndsEarly() const {
    return of_redis && (LastSubcode() == kv::Subcode::kDiskFull ||
                        LastSubcode() == kv::Subcode::kHolderIsBusy);
  }

  const bool of_watch;
  const bool of_grpc;
  const bool of_redis;
  const raft::GroupId counted_in;  // a read of a view gets its group later
  const kv::SessionCaller session_caller;

 private:
  const Charge charge_;
  EmbeddedClientImpl* const owner_;
  const std::shared_ptr<ForwardedCaller> caller_;
  const bool quick_;
  bool answered_ = false;
};

void EmbeddedClientImpl::Start(const SubmitLocally& submit) {
  submit_ = submit;
  started_ = true;
}

void EmbeddedClientImpl::Submit(std::vector<Operation> operations) {
  if (started_) return submit_(std::move(operations));
  for (const Operation& operation : operations) {
    operation.sink->Deliver(
        operation.Rejection(kv::Code::kUnavailable, "the server is starting"));
    operation.sink->Flush();
  }
}

// The client's own sessions belong to this server's certificate, as they do
// when another server opens them.
kv::SessionCaller EmbeddedClientImpl::SessionCallerFor(
    const client::Operation& operation) const {
  if (operation.NamesCaller()) {
    return static_cast<const Call&>(operation).session_caller;
  }
  const std::shared_ptr<TlsContext>& tls = options_.access->tls();
  if (operation.request.action != kv::Action::kOpenSession || tls == nullptr) {
    return {};
  }
  absl::StatusOr<Principal> self = ReadPrincipal(tls->texts().certificate);
  if (!self.ok()) return {};
  return SessionCallerOf(std::make_shared<const Principal>(*std::move(self)));
}

std::unique_ptr<client::Client> EmbeddedClientImpl::MakeClient(
    size_t max_pending) {
  const MapHolder::Map map = maps_->Get();
  client::Client::Options options;
  options.max_pending = max_pending;
  if (const auto self = kv::Address::Parse(options_.self); self.ok()) {
    if (const kv::NodeInfo* node = map->FindNode(*self))
      options.zone = node->zone;
  }
  options.security.tls = options_.access->tls();
  options.security.prefer = options_.access->mode() == TlsMode::kAllow;
  options.own_address = options_.self;
  options.security.uncounted = true;
  options.local_link =
      [this](client::NodeIndex node, const std::string& address,
             client::Link::Owner* owner) -> std::unique_ptr<client::Link> {
    if (address != options_.self) return nullptr;
    return MakeLocalLink(
        {&local_thread_, maps_,
         [this](std::vector<Operation> batch) { Submit(std::move(batch)); },
         [this](const client::Operation& of) { return SessionCallerFor(of); }},
        node, owner);
  };
  if (client_ == nullptr && watch_client_ == nullptr) local_thread_.Start();
  std::unique_ptr<client::Client> client = client::Client::Make(*map, options);
  // It takes the first one for a guess.
  client->LearnMap(*map, "");
  return client;
}

client::Client* EmbeddedClientImpl::Admit(Call* call) {
  const raft::GroupId group = call->request.group;
  const bool has_group = group != raft::kNoGroup || call->IsCallersSession();
  if (call->of_grpc && has_group && maps_->Get()->FindGroup(group) == nullptr) {
    call->result =
        kv::Failure(kv::Code::kWrongGroup,
                    absl::StrCat("there is no group ", group.value()));
    return nullptr;
  }
  const std::lock_guard lock(mutex_);
  if (stopped_) {
    call->result = kv::Failure(kv::Code::kClosed, "the server is stopping");
    return nullptr;
  }
  if (std::string why = TakeRoom(*call); !why.empty()) {
    call->result = kv::Failure(kv::Code::kOverloaded, std::move(why));
    return nullptr;
  }
  return ClientFor(call->of_watch);
}

client::Client* EmbeddedClientImpl::ClientFor(bool watches) {
  const ForwardLimits& limits = options_.limits;
  std::unique_ptr<client::Client>& client = watches ? watch_client_ : client_;
  if (client == nullptr) {
    client = MakeClient(watches ? limits.watch_calls
                                : limits.calls + limits.http_calls +
                                      limits.redis_calls);
  }
  return client.get();
}

std::string EmbeddedClientImpl::TakeRoom(const Call& call) {
  const ForwardLimits& limits = options_.limits;
  if (call.of_watch) {
    if (watch_calls_ >= limits.watch_calls) {
      return absl::StrCat(watch_calls_,
                          " watch requests are already pending in this server, "
                          "which is the limit");
    }
    ++watch_calls_;
    return "";
  }
  if (!call.of_grpc) {
    uint32_t& calls = call.of_redis ? redis_calls_ : http_calls_;
    if (calls >= (call.of_redis ? limits.redis_calls : limits.http_calls)) {
      return absl::StrCat(
          calls, call.of_redis ? " Redis" : " HTTP",
          " operations are already pending, which is the limit");
    }
    ++calls;
    return "";
  }
  const uint64_t bytes = call.bytes();
  const auto full = [bytes](const Load& load, uint32_t calls, uint64_t most,
                            absl::string_view whose) -> std::string {
    if (load.calls < calls && load.bytes + bytes <= most) return "";
    return absl::StrCat("this server is already forwarding ",
                        kv::Counted(load.calls, "call"), " with ", load.bytes,
                        " bytes ", whose, "; the limits are ", calls, " and ",
                        most);
  };
  const raft::GroupId group = call.counted_in;
  Load& of_group = group_loads_[group];
  std::string why =
      full(of_group, limits.group_calls, limits.group_bytes,
           group == raft::kNoGroup ? "for ranges and views"
                                   : absl::StrCat("to group ", group.value()));
  if (why.empty()) why = full(load_, limits.calls, limits.bytes, "in total");
  if (!why.empty()) return why;
  of_group.Add(bytes);
  load_.Add(bytes);
  ++options_.counts->forwarding;
  return "";
}

void EmbeddedClientImpl::LeaveRoom(const Call& call) {
  const std::lock_guard lock(mutex_);
  if (!call.of_grpc) {
    --(call.of_watch   ? watch_calls_
       : call.of_redis ? redis_calls_
                       : http_calls_);
    return;
  }
  load_.Remove(call.bytes());
  group_loads_[call.counted_in].Remove(call.bytes());
  --options_.counts->forwarding;
}

void EmbeddedClientImpl::Forward(ForwardedCall forwarded) {
  const auto call = std::make_shared<Call>(this, &forwarded);
  client::Client* const client = Admit(call.get());
  if (client == nullptr) return call->Answer();
  // 0 would be the client's default.
  call->deadline = client->DeadlineIn(static_cast<int>(std::max<int64_t>(
      absl::ToInt64Milliseconds(PatienceFor(forwarded.time_left)), 1)));
  if (client->Submit(call) != KV739_OK) call->Finished();
}

void EmbeddedClientImpl::Hold(bool hold) {
  if (held_.exchange(hold) == hold) return;
  client::Client* client = nullptr;
  {
    const std::lock_guard lock(mutex_);
    if (!stopped_) client = client_.get();
  }
  if (client == nullptr) return;
  client->Hold(hold);
  // Another thread may have ended the hold just before this one began it.
  if (hold && !held_) client->Hold(false);
}

void EmbeddedClientImpl::NoteLeadership(raft::GroupId group) {
  const std::lock_guard lock(mutex_);
  if (!stopped_)
    ClientFor(/*watches=*/false)->LearnLeader(group, options_.self);
}

void EmbeddedClientImpl::OnNewMap() {
  const std::lock_guard lock(mutex_);
  if (client_ != nullptr) client_->LearnMap(*maps_->Get(), "");
  if (watch_client_ != nullptr) watch_client_->LearnMap(*maps_->Get(), "");
}

void EmbeddedClientImpl::Tick(absl::Time now) {
  if (maps_->Get()->nodes.size() <= kv::kMostServersOfFullMesh) return;
  std::array<client::Client*, 2> clients = {};
  {
    const std::lock_guard lock(mutex_);
    if (stopped_ || now < next_close_) return;
    next_close_ = now + kUnusedConnectionTime;
    clients = {watch_client_.get(), client_.get()};
  }
  for (client::Client* const client : clients) {
    if (client != nullptr) client->CloseUnusedConnections();
  }
}

void EmbeddedClientImpl::Stop() {
  std::array<client::Client*, 2> clients = {};
  {
    const std::lock_guard lock(mutex_);
    stopped_ = true;
    clients = {watch_client_.get(), client_.get()};
  }
  // Calls end meanwhile, and leave their room.
  for (client::Client* const client : clients) {
    if (client != nullptr) client->Close();
  }
  local_thread_.Stop();
}

}  // namespace

std::unique_ptr<EmbeddedClient> EmbeddedClient::Make(const MapHolder* maps,
                                                     Options options) {
  return std::make_unique<EmbeddedClientImpl>(maps, std::move(options));
}

}  // namespace kv739::server
