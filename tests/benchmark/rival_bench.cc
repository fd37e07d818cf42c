// `kv739 bench` for Redis and ZooKeeper, with its loop, keys, options and
// report:
//
//   rival_bench redis localhost:6379 --workload put --in-flight 64
//
// Up to 64 callers have a connection each. More share these, and what waits for
// a connection travels together. No scans.
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/epoll.h>
#include <sys/socket.h>

#include <algorithm>
#include <array>
#include <atomic>
#include <cerrno>
#include <cstdlib>
#include <cstring>
#include <iostream>
#include <memory>
#include <mutex>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "client/command/bench/bench.h"
#include "kv/base/thread.h"
#include "kv/net/socket.h"
#include "tests/benchmark/rival_protocols.h"

namespace kv739::bench {
namespace {

constexpr int kMaxConnections = 64;
constexpr int kLookMs = 100;
constexpr int kMaxSilentMs = 30'000;

// A figure of a system that has failed meanwhile is worth nothing.
[[noreturn]] void GiveUp(absl::string_view why) {
  std::cerr << "rival_bench: " << why << std::endl;
  std::_Exit(command::kUnreachable);
}

// One message is under way at a time.
class Connection {
 public:
  Connection(const RivalProtocol* protocol, const SocketAddress& address)
      : protocol_(protocol),
        socket_(socket(address.storage.ss_family, SOCK_STREAM, 0)) {
    if (connect(fd(), reinterpret_cast<const sockaddr*>(&address.storage),
                address.size) != 0) {
      GiveUp(strerror(errno));
    }
    const int on = 1;
    setsockopt(fd(), IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
    Send(protocol_->Hello());
    while (results_.empty()) Receive();
    results_.clear();
  }

  int fd() const { return socket_.fd(); }

  void Start(AsyncTarget::Call* call) {
    std::unique_lock lock(mutex_);
    waiting_.push_back(call);
    if (sent_.empty()) SendWaiting(std::move(lock));
  }

  void OnReadable() {
    Receive();
    std::unique_lock lock(mutex_);
    if (results_.size() < answers_due_) return;
    lock.unlock();
    if (results_.back().outcome == Outcome::kFailed)
      GiveUp(results_.back().error);
    for (size_t i = 0; i < sent_.size(); ++i) {
      sent_[i]->Done(std::move(results_[i]));
    }
    results_.clear();
    lock.lock();
    sent_.clear();
    if (!waiting_.empty()) SendWaiting(std::move(lock));
  }

 private:
  void SendWaiting(std::unique_lock<std::mutex> lock) {
    sent_.swap(waiting_);
    std::string out;
    absl::string_view last;
    for (const AsyncTarget::Call* call : sent_) {
      protocol_->Add(call->operation, &out);
      if (call->operation.write) last = protocol_->AfterWrites();
    }
    out.append(last.begin(), last.end());
    answers_due_ = sent_.size() + (last.empty() ? 0 : 1);
    lock.unlock();
    Send(out);
  }

  void Send(absl::string_view bytes) const {
    if (send(fd(), bytes.data(), bytes.size(), MSG_NOSIGNAL) !=
        static_cast<ssize_t>(bytes.size())) {
      GiveUp(strerror(errno));
    }
  }

  void Receive() {
    std::array<char, 64 << 10> room;
    const ssize_t n = recv(fd(), room.data(), room.size(), 0);
    if (n <= 0) GiveUp("the server has ended a connection");
    in_.append(room.data(), static_cast<size_t>(n));
    absl::string_view rest = in_;
    while (std::optional<Result> result = protocol_->Take(&rest)) {
      results_.push_back(*std::move(result));
    }
    in_.erase(0, in_.size() - rest.size());
  }

  const RivalProtocol* const protocol_;
  const Socket socket_;
  // Of the thread that reads.
  std::string in_;
  std::vector<Result> results_;

  std::mutex mutex_;  // guards what follows
  std::vector<AsyncTarget::Call*> waiting_;
  std::vector<AsyncTarget::Call*> sent_;  // stays as it is until all are done
  size_t answers_due_ = 0;
};

class RivalTarget final : public AsyncTarget {
 public:
  RivalTarget(const RivalProtocol* protocol, const SocketAddress& address,
              int in_flight) {
    for (int i = 0; i < std::min(in_flight, kMaxConnections); ++i) {
      connections_.push_back(std::make_unique<Connection>(protocol, address));
      epoll_event event = {EPOLLIN, {connections_.back().get()}};
      epoll_ctl(epoll_.fd(), EPOLL_CTL_ADD, connections_.back()->fd(), &event);
    }
    reader_ = StartThread([this] { Read(); });
  }
  ~RivalTarget() override {
    stops_ = true;
    reader_.join();
  }

  bool Start(Call* call, Result* /*result*/) override {
    if (call->operation.kind == Kind::kScan) GiveUp("there are no scans");
    connections_[call->place % connections_.size()]->Start(call);
    return true;
  }

 private:
  void Read() {
    std::array<epoll_event, kMaxConnections> events;
    for (int silent_ms = 0; !stops_;) {
      const int n =
          epoll_wait(epoll_.fd(), events.data(), kMaxConnections, kLookMs);
      silent_ms = n > 0 ? 0 : silent_ms + kLookMs;
      if (silent_ms > kMaxSilentMs) GiveUp("the server does not answer");
      for (int i = 0; i < n; ++i) {
        static_cast<Connection*>(events[i].data.ptr)->OnReadable();
      }
    }
  }

  const Socket epoll_{epoll_create1(0)};
  std::vector<std::unique_ptr<Connection>> connections_;
  std::atomic<bool> stops_ = false;
  std::thread reader_;
};

int Main(int argc, char** argv) {
  CLI::App app("kv739 bench for other systems");
  std::string system;
  std::string server;
  BenchArguments arguments;
  app.add_option("SYSTEM", system)
      ->required()
      ->check(CLI::IsMember({"redis", "zookeeper"}));
  app.add_option("SERVER", server, "host:port of the one that leads")
      ->required();
  int members = 5;
  app.add_option("--members", members, "Redis waits for a majority of these")
      ->check(CLI::Range(1, 9));
  AddBenchOptions(&app, &arguments);
  CLI11_PARSE(app, argc, argv);
  arguments.target = system;
  arguments.mode = "async";
  const auto addresses = ResolveHostPort(server);
  if (!addresses.ok()) GiveUp(addresses.status().message());
  const std::unique_ptr<RivalProtocol> protocol =
      NewRivalProtocol(system, members);
  command::Context context(
      {}, {.in = std::cin, .out = std::cout, .err = std::cerr, .env = getenv});
  return command::Bench(
      context, arguments,
      std::make_unique<RivalTarget>(protocol.get(), addresses->front(),
                                    arguments.in_flight));
}

}  // namespace
}  // namespace kv739::bench

int main(int argc, char** argv) { return kv739::bench::Main(argc, argv); }
