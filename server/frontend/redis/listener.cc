#include "server/frontend/redis/listener.h"

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>

#include <algorithm>
#include <array>
#include <functional>
#include <map>
#include <tuple>
#include <utility>

#include "absl/container/flat_hash_set.h"
#include "absl/random/random.h"
#include "absl/strings/str_join.h"
#include "server/base/notification.h"
#include "server/frontend/redis/dispatcher_backend.h"
#include "server/log/logging.h"
#include "server/net/listener.h"
#include "server/net/tcp_options.h"
#include "server/redis/protocol/reply.h"
#include "server/redis/service.h"

namespace kv739::redis {
namespace {

// A client may leave its replies unread for as long as it writes a pipeline, so
// only a host that does not answer at all loses its connection.
void SetClientOptions(int fd) {
  server::SetTcpOptions(fd);
  const int never = 0;
  const auto probes = static_cast<int>(
      (server::kMaxUntaken - server::kAskAfter) / server::kAskAgainAfter);
  setsockopt(fd, IPPROTO_TCP, TCP_USER_TIMEOUT, &never, sizeof never);
  setsockopt(fd, IPPROTO_TCP, TCP_KEEPCNT, &probes, sizeof probes);
}

EngineOptions CompleteEngineOptions(EngineOptions options,
                                    const ScriptLimits& scripts) {
  options.settings = absl::StrJoin(
      std::tuple(options.max_key_bytes, options.max_value_bytes,
                 options.max_command_bytes, options.holds_popped,
                 scripts.enabled, absl::ToInt64Milliseconds(scripts.time),
                 scripts.memory_bytes, options.transaction_bytes),
      " ");
  options.server_id = absl::Uniform<uint64_t>(absl::BitGen()) << 8;
  return options;
}

class PollingListener final : public Listener, public Connection::Owner {
 public:
  PollingListener(const server::Dispatcher* dispatcher,
                  std::vector<Socket> sockets, const ListenerOptions& options);
  ~PollingListener() override;

  void Schedule(std::shared_ptr<Connection> connection) override {
    scheduled_.push_back(std::move(connection));
  }
  void OnRejected() override { ++counts_->refused_connections; }
  void OnClosed(uint64_t id) override;

 private:
  void Accept(Socket socket, size_t index);
  Connection::Places PlacesFor(int fd, uint64_t id);
  void Refuse(const Socket& socket);
  void EndTurn();
  void WakeAll(absl::flat_hash_set<uint64_t>* ids);
  void ScheduleTimeCheck();
  void TickFailover();
  void BeginStop();
  // A copy, because connections remove themselves when they close.
  std::vector<std::shared_ptr<Connection>> AllConnections() const;

  const std::shared_ptr<server::RedisCounts> counts_;
  const std::shared_ptr<server::BatchInbox> inbox_;
  const absl::Duration stop_time_;
  const size_t first_sentinel_;  // of the listening sockets
  const std::shared_ptr<server::ClientDescriptors> descriptors_;
  const std::shared_ptr<server::SharedPool> places_;
  const std::shared_ptr<server::Poller> poller_ =
      std::make_shared<server::Poller>();
  DispatcherBackend backend_;
  std::unique_ptr<ScriptPool> pool_;
  std::unique_ptr<ScriptPool> readers_;
  Failover failover_;
  Service services_;
  std::array<char, 64 << 10> buffer_{};
  Connection::Shared shared_;

  server::Listener listener_;
  std::map<uint64_t, std::shared_ptr<Connection>> connections_;  // oldest first
  uint64_t last_id_ = 0;
  std::vector<std::shared_ptr<Connection>> scheduled_;
  bool checks_time_ = false;
  bool stopping_ = false;
  server::Notification drained_;
};

PollingListener::PollingListener(const server::Dispatcher* dispatcher,
                                 std::vector<Socket> sockets,
                                 const ListenerOptions& options)
    : counts_(options.counts),
      inbox_(options.batches),
      stop_time_(options.stop_time),
      first_sentinel_(sockets.size() - options.sentinel_sockets),
      descriptors_(options.descriptors),
      places_(std::make_shared<server::SharedPool>(server::SharedPool::Options{
          .access = &dispatcher->access(),
          .members = "Redis clients",
          .remedy = "raise redis.max_connections or the open file limit",
          .capacity = options.max_connections})),
      backend_(dispatcher, poller_, options.engine.read_memory),
      pool_(MakeScriptPool(options.scripts)),
      readers_(MakeScriptPool(options.scripts)),
      failover_(options.failover),
      services_(&backend_, pool_.get(),
                CompleteEngineOptions(options.engine, options.scripts),
                readers_.get()),
      shared_{options.connection, this, poller_.get(), &services_,
              absl::MakeSpan(buffer_)},
      listener_(poller_.get(),
                {.serve = std::bind_front(&PollingListener::Accept, this),
                 .refuse = std::bind_front(&PollingListener::Refuse, this)}) {
  services_.random = absl::Uniform<uint64_t>(absl::BitGen());
  services_.allow_flush = options.allow_flush;
  services_.port = options.port;
  services_.failover = &failover_;
  services_.max_connections = options.max_connections;
  services_.started_at = backend_.MonotonicTime();
  services_.count_unknown = [counts = counts_](absl::string_view name) {
    counts->AddUnknown(name);
  };
  services_.report_limit = [counts = counts_](Limit limit,
                                              absl::string_view job,
                                              absl::string_view error) {
    static server::LogLimit log(60, server::Clock::Real(), /*burst=*/5);
    log.Log(server::LogLevel::kWarn, server::EventType::kServer, job,
            " has ended at a limit: ", error);
    ++counts->limit_errors[static_cast<size_t>(limit)];
  };
  listener_.Start(std::move(sockets));
  poller_->SetTurnEnd([this] { EndTurn(); });
  if (options.failover.maps != nullptr) TickFailover();
  poller_->Start();
  inbox_->SetReceiver(&services_.remote_batches());
}

PollingListener::~PollingListener() {
  inbox_->SetReceiver(nullptr);
  poller_->Post([this] { BeginStop(); });
  drained_.WaitForNotificationWithTimeout(stop_time_);
  poller_->Stop();
  for (const auto& connection : AllConnections()) connection->Close();
  backend_.DropCallbacks();
  pool_.reset();
  readers_.reset();
}

void PollingListener::TickFailover() {
  const std::vector<raft::NodeId> lost = failover_.Tick(stopping_);
  if (!stopping_) poller_->After(Failover::kTick, [this] { TickFailover(); });
  const bool drops = failover_.MustDropClients();
  if (lost.empty() && !drops) return;
  const absl::Duration since =
      backend_.MonotonicTime() - Failover::kPatienceTicks * Failover::kTick;
  for (const auto& connection : AllConnections()) {
    Session* const session = connection->session();
    if (session == nullptr) continue;
    for (const raft::NodeId one : lost) session->Announce(one);
    if (drops && session->client().connected_at <= since)
      connection->SendAway();
  }
}

void PollingListener::BeginStop() {
  stopping_ = true;
  if (!failover_.names().empty()) TickFailover();
  listener_.Stop();
  for (const auto& connection : AllConnections()) connection->EndInput();
}

void PollingListener::Accept(Socket socket, size_t index) {
  const int fd = socket.fd();
  SetClientOptions(fd);
  const auto connection = std::make_shared<Connection>(
      &shared_, ++last_id_, std::move(socket), index >= first_sentinel_);
  connections_.emplace(last_id_, connection);
  counts_->connections = connections_.size();
  connection->Start(PlacesFor(fd, last_id_));
  ScheduleTimeCheck();
}

Connection::Places PollingListener::PlacesFor(int fd, uint64_t id) {
  server::SharedPool::Member member = server::SocketMember(fd, poller_.get());
  // The session must know that this side has ended the connection.
  member.close = [this, poller = poller_, id] {
    poller->Post([this, id] {
      const auto found = connections_.find(id);
      if (found != connections_.end()) found->second->Close();
    });
  };
  return {places_->Add(member, places_->has_room()),
          descriptors_->Add(fd, member, descriptors_->HasRoomFor(fd))};
}

void PollingListener::Refuse(const Socket& socket) {
  // Unread input would turn the end into a reset.
  (void)!recv(socket.fd(), buffer_.data(), buffer_.size(), MSG_DONTWAIT);
  const std::string error = EncodeError(Connection::kTooManyClients);
  (void)!send(socket.fd(), error.data(), error.size(),
              MSG_NOSIGNAL | MSG_DONTWAIT);
  OnRejected();
  static server::LogLimit limit(10);
  limit.Log(server::LogLevel::kWarn, server::EventType::kServer,
            "too many open files: Redis connection refused; raise the open "
            "file limit (ulimit -n)");
}

void PollingListener::OnClosed(uint64_t id) {
  connections_.erase(id);
  counts_->connections = connections_.size();
}

void PollingListener::EndTurn() {
  const auto due = std::exchange(scheduled_, {});
  for (const auto& connection : due) connection->Advance();
  backend_.EndTurn();
  counts_->commands.store(services_.total_commands, std::memory_order_relaxed);
  for (const auto& connection : due) connection->Send();
  if (!shared_.requests_full()) WakeAll(&shared_.await_request_memory);
  shared_.ReportReplies();
  if (!shared_.replies_full()) WakeAll(&shared_.await_reply_memory);
  if (stopping_ && connections_.empty() && services_.idle()) drained_.Notify();
  // They continue in the next turn, after the other sockets.
  if (!scheduled_.empty()) poller_->Post([] {});
}

void PollingListener::WakeAll(absl::flat_hash_set<uint64_t>* ids) {
  for (const uint64_t id : *ids) connections_.at(id)->Wake();
  ids->clear();
}

void PollingListener::ScheduleTimeCheck() {
  if (connections_.empty() || std::exchange(checks_time_, true)) return;
  poller_->After(shared_.options.stall_time / 5, [this] {
    const absl::Duration now = backend_.MonotonicTime();
    for (const auto& connection : AllConnections()) connection->CheckTime(now);
    checks_time_ = false;
    ScheduleTimeCheck();
  });
}

std::vector<std::shared_ptr<Connection>> PollingListener::AllConnections()
    const {
  std::vector<std::shared_ptr<Connection>> all;
  all.reserve(connections_.size());
  for (const auto& entry : connections_) all.push_back(entry.second);
  return all;
}

}  // namespace

std::unique_ptr<Listener> Listener::Start(const server::Dispatcher* dispatcher,
                                          std::vector<Socket> sockets,
                                          const ListenerOptions& options) {
  return std::make_unique<PollingListener>(dispatcher, std::move(sockets),
                                           options);
}

}  // namespace kv739::redis
