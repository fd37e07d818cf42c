#include "tests/benchmark/overload_driver/redis_pool.h"

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/epoll.h>
#include <sys/socket.h>

#include <array>
#include <atomic>
#include <cerrno>
#include <cstring>
#include <deque>
#include <mutex>
#include <optional>
#include <string>
#include <thread>
#include <utility>

#include "absl/strings/match.h"
#include "client/command/bench/bench_driver.h"
#include "tests/benchmark/rival_protocols.h"

namespace kv739::bench {
namespace {

constexpr int kTimeoutCheckMs = 20;

class RedisPool final : public AsyncTarget {
 public:
  explicit RedisPool(RedisPoolOptions options)
      : options_(std::move(options)), connections_(options_.connections) {
    for (Connection& connection : connections_) idle_.push_back(&connection);
    thread_ = std::thread([this] { Run(); });
  }
  ~RedisPool() override {
    stops_ = true;
    thread_.join();
  }

  bool Start(Call* call, Result* result) override {
    const std::lock_guard lock(mutex_);
    Connection* const connection =
        idle_.empty() ? &connections_[next_busy_++ % connections_.size()]
                      : idle_.back();
    if (connection->commands.size() >= options_.depth) {
      *result = {Outcome::kFailed, "the client's pool is exhausted"};
      return false;
    }
    if (!connection->socket && !Open(connection)) {
      *result = {Outcome::kFailed, strerror(errno)};
      return false;
    }
    if (!idle_.empty()) idle_.pop_back();
    connection->commands.push_back({call, NowNanos() + options_.timeout_nanos});
    const bool blocked = !connection->out.empty();
    protocol_->Add(call->operation, &connection->out);
    if (!blocked) Send(connection);
    return true;
  }

 private:
  struct Command {
    Call* call;
    uint64_t deadline;
  };
  struct Connection {
    Socket socket;
    bool has_sent = false;
    std::string in;
    std::string out;
    std::deque<Command> commands;  // These wait for their replies.
  };

  bool Open(Connection* connection) {
    connection->socket = StartConnecting(
        options_.servers[next_server_++ % options_.servers.size()]);
    if (!connection->socket) return false;
    const int fd = connection->socket.fd();
    const int on = 1;
    setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
    epoll_event event = {EPOLLIN | EPOLLOUT | EPOLLET, {connection}};
    epoll_ctl(epoll_.fd(), EPOLL_CTL_ADD, fd, &event);
    return true;
  }

  // Receive() notices a broken connection, so errors are ignored here.
  static void Send(Connection* connection) {
    if (connection->out.empty()) return;
    const ssize_t sent = send(connection->socket.fd(), connection->out.data(),
                              connection->out.size(), MSG_NOSIGNAL);
    if (sent <= 0) return;
    connection->has_sent = true;
    connection->out.erase(0, static_cast<size_t>(sent));
  }

  void Receive(Connection* connection) {
    std::array<char, 16 << 10> buffer;
    ssize_t size = 0;
    while ((size = recv(connection->socket.fd(), buffer.data(), buffer.size(),
                        0)) > 0) {
      connection->in.append(buffer.data(), static_cast<size_t>(size));
    }
    const bool broken = size == 0 || errno != EAGAIN;
    absl::string_view rest = connection->in;
    while (!connection->commands.empty()) {
      std::optional<Result> reply = protocol_->Take(&rest);
      if (!reply.has_value()) break;
      if (absl::StartsWith(reply->error, "UNKNOWN")) {
        reply->outcome = Outcome::kUnknown;
      }
      EndOldest(connection, *std::move(reply));
    }
    connection->in.erase(0, connection->in.size() - rest.size());
    if (broken) Close(connection, "the connection broke");
  }

  void EndOldest(Connection* connection, Result result) {
    ended_.emplace_back(connection->commands.front().call, std::move(result));
    connection->commands.pop_front();
    if (connection->commands.empty()) idle_.push_back(connection);
  }

  void Close(Connection* connection, const char* reason) {
    const Outcome outcome =
        connection->has_sent ? Outcome::kUnknown : Outcome::kFailed;
    while (!connection->commands.empty()) {
      EndOldest(connection, {outcome, reason});
    }
    *connection = Connection();
  }

  void CloseTimedOut() {
    const uint64_t now = NowNanos();
    if (now < next_timeout_check_) return;
    next_timeout_check_ = now + uint64_t{kTimeoutCheckMs} * 1'000'000;
    for (Connection& connection : connections_) {
      if (!connection.commands.empty() &&
          connection.commands.front().deadline <= now) {
        Close(&connection, "no reply");
      }
    }
  }

  void Run() {
    std::array<epoll_event, 256> events;
    while (!stops_) {
      const int count = epoll_wait(epoll_.fd(), events.data(), events.size(),
                                   kTimeoutCheckMs);
      std::unique_lock lock(mutex_);
      for (int i = 0; i < count; ++i) {
        auto* connection = static_cast<Connection*>(events[i].data.ptr);
        Send(connection);
        Receive(connection);
      }
      CloseTimedOut();
      lock.unlock();  // Done() may start another command.
      for (auto& [call, result] : ended_) call->Done(std::move(result));
      ended_.clear();
    }
  }

  const RedisPoolOptions options_;
  const std::unique_ptr<RivalProtocol> protocol_ =
      NewRivalProtocol("redis", /*members=*/1);
  const Socket epoll_{epoll_create1(0)};
  std::atomic<bool> stops_ = false;
  std::thread thread_;

  // Only the pool's thread uses these.
  std::vector<std::pair<Call*, Result>> ended_;
  uint64_t next_timeout_check_ = 0;

  std::mutex mutex_;  // It guards the rest.
  std::vector<Connection> connections_;
  // The most recently used one is last, so the pool grows only when it must.
  std::vector<Connection*> idle_;
  size_t next_busy_ = 0;
  size_t next_server_ = 0;
};

}  // namespace

std::unique_ptr<AsyncTarget> NewRedisPool(RedisPoolOptions options) {
  return std::make_unique<RedisPool>(std::move(options));
}

}  // namespace kv739::bench
