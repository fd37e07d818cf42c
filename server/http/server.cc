#include "server/http/server.h"

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>

#include <cerrno>
#include <chrono>
#include <cstring>
#include <deque>
#include <utility>
#include <vector>

#include "absl/container/flat_hash_set.h"
#include "absl/strings/str_cat.h"
#include "server/base/notification.h"
#include "server/http/connection.h"
#include "server/http/exceptions.h"
#include "server/http/router.h"
#include "server/net/listener.h"
#include "server/os/listen_address.h"

namespace kv739::http {
namespace {

// Then those that have come have their turn: a request that is there is read
// before its connection could be the one that makes room for newer ones.
constexpr int kAcceptsAtOnce = 16;
// Given up when the process has no descriptor left, so that one client at least
// is served and what its answer looks up can be opened.
constexpr size_t kSpares = 4;

// An exception must not reach the poller. The request of a task that throws
// times out.
class PollingWorker : public Worker {
 public:
  server::Poller* poller() { return &poller_; }

  void Post(absl::AnyInvocable<void()> task) override {
    poller_.Post(
        [task = std::move(task)]() mutable { RunCatching([&] { task(); }); });
  }
  void PostLowPriority(absl::AnyInvocable<void()> task) override {
    Post([this, task = std::move(task)]() mutable {
      low_priority_.push_back(std::move(task));
      if (low_priority_.size() == 1) Post([this] { RunLowPriority(); });
    });
  }
  void After(absl::Duration delay, absl::AnyInvocable<void()> task) override {
    Post([this, delay, task = std::move(task)]() mutable {
      poller_.After(delay, [task = std::move(task)]() mutable {
        RunCatching([&] { task(); });
      });
    });
  }

 private:
  void RunLowPriority() {
    const auto end =
        std::chrono::steady_clock::now() + std::chrono::milliseconds(1);
    do {
      RunCatching([this] { low_priority_.front()(); });
      low_priority_.pop_front();
    } while (!low_priority_.empty() && std::chrono::steady_clock::now() < end);
    if (!low_priority_.empty()) Post([this] { RunLowPriority(); });
  }

  server::Poller poller_;
  std::deque<absl::AnyInvocable<void()>> low_priority_;  // of the HTTP thread
};

}  // namespace

class Server::Impl {
 public:
  Impl(const Limits& limits, std::shared_ptr<const server::Access> access,
       std::shared_ptr<server::ClientDescriptors> descriptors)
      : limits_(limits),
        access_(std::move(access)),
        listener_(worker_->poller(),
                  {.serve =
                       [this](Socket socket, size_t /*index*/) {
                         RunCatching([&] { Serve(std::move(socket)); });
                       },
                   .make_room = [this] { pools_.connections->CloseIdle(); },
                   .spares = kSpares,
                   .accepts_per_turn = kAcceptsAtOnce}) {
    pools_.descriptors = std::move(descriptors);
  }

  void EndKeepAlive() { *draining_ = true; }
  void SendClientsAway() {
    worker_->Post([this] {
      // A copy, because connections remove themselves when they close.
      const auto all = connections_;
      for (const auto& connection : all) connection->SendAway();
    });
  }
  ~Impl() {
    worker_->Post([this] { Finish(); });
    if (started_) finished_.WaitForNotificationWithTimeout(limits_.stop_time);
    worker_->poller()->Stop();
    for (const auto& connection : std::exchange(connections_, {})) {
      connection->Close();
    }
  }

  const std::shared_ptr<PollingWorker>& worker() const { return worker_; }
  void SetHooks(Hooks hooks) { hooks_ = std::move(hooks); }
  Router* router() { return &router_; }
  uint16_t port() const { return port_; }

  absl::Status Start(const std::vector<std::string>& hosts, uint16_t port) {
    std::vector<Socket> sockets;
    absl::Status unusable = absl::InvalidArgumentError("no address");
    port_ = port;
    for (const std::string& host : hosts) {
      auto addresses = ResolveHostPort(absl::StrCat(host, ":", port));
      if (!addresses.ok()) return addresses.status();
      for (SocketAddress& address : *addresses) {
        // IPv6 has its port at the same place.
        reinterpret_cast<sockaddr_in*>(&address.storage)->sin_port =
            htons(port_);
        Socket socket;
        sockaddr_storage bound = {};
        if (const int error =
                server::TryListen(address, /*alone=*/true, &socket, &bound)) {
          unusable = absl::UnavailableError(std::strerror(error));
          // A machine may lack IPv6.
          if (error == EAFNOSUPPORT || error == EADDRNOTAVAIL) continue;
          return unusable;
        }
        port_ = PortOf(bound);
        sockets.push_back(std::move(socket));
      }
    }
    if (sockets.empty()) return unusable;
    listener_.Start(std::move(sockets));
    if (hooks_.turn_end) {
      worker_->poller()->SetTurnEnd([this] { RunCatching(hooks_.turn_end); });
    }
    worker_->poller()->Start();
    started_ = true;
    return absl::OkStatus();
  }

 private:
  void Serve(Socket socket) {
    const int on = 1;
    setsockopt(socket.fd(), IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
    const auto connection = Connection::Make(
        std::move(socket), {worker_->poller(), worker_, &router_, &limits_,
                            &pools_, request_memory_, response_memory_, access_,
                            hooks_.response, draining_});
    connections_.insert(connection);
    connection->Start([this](Connection* closed) { OnClosed(closed); });
  }

  void OnClosed(Connection* connection) {
    connections_.erase(connection);
    listener_.KeepSpares();
    if (finishing_ && connections_.empty()) finished_.Notify();
  }

  void Finish() {
    finishing_ = true;
    listener_.Stop();
    const std::vector<std::shared_ptr<Connection>> all(connections_.begin(),
                                                       connections_.end());
    for (const auto& connection : all) connection->Finish();
    if (connections_.empty()) finished_.Notify();
  }

  const Limits limits_;
  const std::shared_ptr<const server::Access> access_;
  const std::shared_ptr<MemoryBudget> request_memory_ =
      std::make_shared<MemoryBudget>(limits_.request_memory);
  const std::shared_ptr<MemoryBudget> response_memory_ =
      std::make_shared<MemoryBudget>(limits_.response_memory);
  Pools pools_{limits_, access_.get()};
  Router router_;
  const std::shared_ptr<PollingWorker> worker_ =
      std::make_shared<PollingWorker>();
  Hooks hooks_;
  server::Listener listener_;
  uint16_t port_ = 0;
  absl::flat_hash_set<std::shared_ptr<Connection>> connections_;
  const std::shared_ptr<std::atomic<bool>> draining_ =
      std::make_shared<std::atomic<bool>>();
  bool started_ = false;
  bool finishing_ = false;
  server::Notification finished_;
};

Server::Server(const Limits& limits,
               std::shared_ptr<const server::Access> access,
               std::shared_ptr<server::ClientDescriptors> descriptors)
    : impl_(std::make_unique<Impl>(limits, std::move(access),
                                   std::move(descriptors))) {}
Server::~Server() = default;
std::shared_ptr<Worker> Server::worker() const { return impl_->worker(); }
void Server::EndKeepAlive() { impl_->EndKeepAlive(); }
void Server::SendClientsAway() { impl_->SendClientsAway(); }
void Server::SetHooks(Hooks hooks) { impl_->SetHooks(std::move(hooks)); }
void Server::Route(const std::string& method, const std::string& path,
                   Handler handler) {
  impl_->router()->Add(method, path, std::move(handler));
}
void Server::SetPathOptions(const std::string& path,
                            const PathOptions& options) {
  impl_->router()->SetOptions(path, options);
}
absl::Status Server::Start(const std::vector<std::string>& hosts,
                           uint16_t port) {
  return impl_->Start(hosts, port);
}
uint16_t Server::port() const { return impl_->port(); }

}  // namespace kv739::http
