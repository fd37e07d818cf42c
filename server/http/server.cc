#include "server/http/server.h"

#include <fcntl.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cerrno>
#include <deque>
#include <mutex>
#include <set>
#include <thread>
#include <utility>
#include <vector>

// After <utility>, which it forgets.
#include <boost/asio/io_context.hpp>
#include <boost/asio/ip/tcp.hpp>
#include <boost/asio/ip/v6_only.hpp>
#include <boost/asio/post.hpp>
#include <boost/asio/steady_timer.hpp>

#include "absl/container/flat_hash_set.h"
#include "absl/strings/str_cat.h"
#include "server/http/connection.h"
#include "server/http/error.h"
#include "server/http/exceptions.h"
#include "server/http/router.h"

namespace kv739::http {
namespace {

namespace asio = boost::asio;
using asio::ip::tcp;
using ErrorCode = boost::system::error_code;

constexpr int kBacklog = 512;
// Then those that have come have their turn: a request that is there is read
// before its connection could be the one that makes room for newer ones.
constexpr int kAcceptsAtOnce = 16;
constexpr int kHandlersOfTurn = 256;
// Given up when the process has no descriptor left, so that one client at least
// is served and what its answer looks up can be opened.
constexpr size_t kSpares = 4;
constexpr absl::Duration kAcceptPause = absl::Milliseconds(100);

class ContextWorker : public Worker {
 public:
  explicit ContextWorker(asio::io_context* context) : context_(context) {}

  void Post(absl::AnyInvocable<void()> task) override {
    const std::lock_guard lock(mutex_);
    if (context_ != nullptr) asio::post(*context_, std::move(task));
  }
  void PostLowPriority(absl::AnyInvocable<void()> task) override {
    Post([this, task = std::move(task)]() mutable {
      low_priority_.push_back(std::move(task));
      if (low_priority_.size() == 1) Post([this] { RunLowPriority(); });
    });
  }
  void After(absl::Duration delay, absl::AnyInvocable<void()> task) override {
    const std::lock_guard lock(mutex_);
    if (context_ == nullptr) return;
    auto timer = std::make_shared<asio::steady_timer>(
        *context_, absl::ToChronoNanoseconds(delay));
    timer->async_wait(
        [timer, task = std::move(task)](const ErrorCode& error) mutable {
          if (!error) task();
        });
  }
  void Stop() {
    const std::lock_guard lock(mutex_);
    context_ = nullptr;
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

  std::mutex mutex_;
  asio::io_context* context_;
  std::deque<absl::AnyInvocable<void()>> low_priority_;  // of the HTTP thread
};

absl::Status Listen(tcp::acceptor* acceptor, const tcp::endpoint& endpoint,
                    ErrorCode* error) {
  acceptor->open(endpoint.protocol(), *error);
  if (*error) return absl::UnavailableError(error->message());
  // Connections of a server that just ended do not matter.
  acceptor->set_option(tcp::acceptor::reuse_address(true), *error);
  if (endpoint.address().is_v6()) {
    acceptor->set_option(
        asio::ip::v6_only(!endpoint.address().is_unspecified()), *error);
  }
  acceptor->bind(endpoint, *error);
  if (!*error) acceptor->listen(kBacklog, *error);
  if (!*error) acceptor->non_blocking(true, *error);
  return *error ? absl::UnavailableError(error->message()) : absl::OkStatus();
}

}  // namespace

class Server::Impl {
 public:
  Impl(const Limits& limits, std::shared_ptr<const server::Access> access)
      : limits_(limits),
        access_(std::move(access)),
        worker_(std::make_shared<ContextWorker>(&context_)) {}

  void EndKeepAlive() { *draining_ = true; }
  ~Impl() {
    worker_->Post([this] { Finish(); });
    if (thread_.joinable()) thread_.join();
    worker_->Stop();
    for (const auto& connection : std::exchange(connections_, {})) {
      connection->Close();
    }
    for (const int fd : spares_) close(fd);
  }

  const std::shared_ptr<ContextWorker>& worker() const { return worker_; }
  void SetHooks(Hooks hooks) { hooks_ = std::move(hooks); }
  Router* router() { return &router_; }
  uint16_t port() const { return port_; }

  absl::Status Start(const std::vector<std::string>& hosts, uint16_t port) {
    ErrorCode error;
    tcp::resolver resolver(context_);
    std::set<tcp::endpoint> endpoints;  // /etc/hosts may name one twice
    for (const std::string& host : hosts) {
      const auto found = resolver.resolve(
          host, absl::StrCat(port),
          tcp::resolver::passive | tcp::resolver::numeric_service, error);
      if (error) return absl::InvalidArgumentError(error.message());
      for (const auto& entry : found) endpoints.insert(entry.endpoint());
    }
    absl::Status unusable = absl::InvalidArgumentError("no address");
    for (tcp::endpoint endpoint : endpoints) {
      if (port == 0) endpoint.port(port_);
      tcp::acceptor acceptor(context_);
      absl::Status status = Listen(&acceptor, endpoint, &error);
      if (error == asio::error::address_family_not_supported ||
          error.value() == EADDRNOTAVAIL) {
        unusable = std::move(status);  // a machine without IPv6
        continue;
      }
      if (!status.ok()) return status;
      port_ = acceptor.local_endpoint(error).port();
      acceptors_.push_back(std::move(acceptor));
    }
    if (acceptors_.empty()) return unusable;
    TakeSpares();
    for (tcp::acceptor& acceptor : acceptors_) AwaitClients(&acceptor);
    thread_ = std::thread([this] { Run(); });
    return absl::OkStatus();
  }

 private:
  // Connections catch their own exceptions. These are of posted tasks, whose
  // requests time out.
  void Run() {
    while (!RunCatching([this] { RunTurns(); })) {
    }
  }

  void RunTurns() {
    while (context_.run_one() > 0) {
      for (int i = 0; i < kHandlersOfTurn && context_.poll_one() > 0; ++i) {
      }
      if (hooks_.turn_end) hooks_.turn_end();
    }
  }

  void AwaitClients(tcp::acceptor* acceptor) {
    acceptor->async_wait(tcp::acceptor::wait_read,
                         [this, acceptor](const ErrorCode& error) {
                           if (!error) Accept(acceptor);
                         });
  }

  void Accept(tcp::acceptor* acceptor) {
    for (int i = 0; i < kAcceptsAtOnce; ++i) {
      const int fd = accept4(acceptor->native_handle(), nullptr, nullptr,
                             SOCK_NONBLOCK | SOCK_CLOEXEC);
      if (fd >= 0) {
        RunCatching([this, fd] { Serve(fd); });
        continue;
      }
      if (errno == EAGAIN) break;
      if (errno != EMFILE && errno != ENFILE && errno != ENOBUFS &&
          errno != ENOMEM) {
        continue;  // that client has gone
      }
      if (GiveSpares() || MakeRoom()) continue;
      worker_->After(kAcceptPause,
                     [this, acceptor] { AwaitClients(acceptor); });
      return;
    }
    AwaitClients(acceptor);
  }

  bool IsFull() const {
    return connections_.size() - *followers_ >= limits_.connections;
  }

  void Serve(int fd) {
    const int on = 1;
    setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
    while (IsFull() && MakeRoom()) {
    }
    const bool room = !IsFull();
    const auto connection =
        Connection::Make(fd, {&context_, worker_, &router_, &limits_,
                              request_memory_, response_memory_, access_,
                              hooks_.response, followers_, draining_});
    connections_.insert(connection);
    const auto on_closed = [this](Connection* closed) { OnClosed(closed); };
    if (room) return connection->Start(on_closed);
    connection->Refuse(Error(503, "too_many_connections",
                             absl::StrCat("all ", limits_.connections,
                                          " connections are busy"),
                             "retry later"),
                       on_closed);
  }

  // Closes the connection that is missed least: the one that has been idle
  // longest, else the one whose client has kept us waiting longest. False when
  // all wait for us.
  bool MakeRoom() {
    std::shared_ptr<Connection> least;
    const auto rank = [](const Connection& connection) {
      const Connection::State state = connection.state();
      const bool idle = state == Connection::State::kIdle ||
                        state == Connection::State::kLeaving;
      return std::make_pair(idle, connection.in_state());
    };
    for (const auto& connection : connections_) {
      if (connection->state() == Connection::State::kAnswering ||
          connection->is_follower()) {
        continue;
      }
      if (least == nullptr || rank(*connection) > rank(*least)) {
        least = connection;
      }
    }
    if (least == nullptr) return false;
    making_room_ = true;
    least->Close();
    making_room_ = false;
    return true;
  }

  void OnClosed(Connection* connection) {
    connections_.erase(connection);
    if (!making_room_) TakeSpares();
    if (finishing_ && connections_.empty()) context_.stop();
  }

  void Finish() {
    finishing_ = true;
    for (tcp::acceptor& acceptor : acceptors_) {
      ErrorCode ignored;
      acceptor.close(ignored);
    }
    const std::vector<std::shared_ptr<Connection>> all(connections_.begin(),
                                                       connections_.end());
    for (const auto& connection : all) connection->Finish();
    if (connections_.empty()) context_.stop();
    worker_->After(limits_.stop_time, [this] { context_.stop(); });
  }

  void TakeSpares() {
    while (spares_.size() < kSpares) {
      const int fd = open("/dev/null", O_RDONLY | O_CLOEXEC);
      if (fd < 0) return;
      spares_.push_back(fd);
    }
  }
  bool GiveSpares() {
    for (const int fd : spares_) close(fd);
    return !std::exchange(spares_, {}).empty();
  }

  const Limits limits_;
  const std::shared_ptr<const server::Access> access_;
  const std::shared_ptr<MemoryBudget> request_memory_ =
      std::make_shared<MemoryBudget>(limits_.request_memory);
  const std::shared_ptr<MemoryBudget> response_memory_ =
      std::make_shared<MemoryBudget>(limits_.response_memory);
  Router router_;
  // Before all that it runs; its own tasks go last.
  asio::io_context context_{1};
  const std::shared_ptr<ContextWorker> worker_;
  Hooks hooks_;
  std::vector<tcp::acceptor> acceptors_;
  uint16_t port_ = 0;
  absl::flat_hash_set<std::shared_ptr<Connection>> connections_;
  const std::shared_ptr<size_t> followers_ = std::make_shared<size_t>(0);
  const std::shared_ptr<std::atomic<bool>> draining_ =
      std::make_shared<std::atomic<bool>>();
  std::vector<int> spares_;
  bool making_room_ = false;  // what a connection leaves is for the next
  bool finishing_ = false;
  std::thread thread_;
};

Server::Server(const Limits& limits,
               std::shared_ptr<const server::Access> access)
    : impl_(std::make_unique<Impl>(limits, std::move(access))) {}
Server::~Server() = default;
std::shared_ptr<Worker> Server::worker() const { return impl_->worker(); }
void Server::EndKeepAlive() { impl_->EndKeepAlive(); }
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
