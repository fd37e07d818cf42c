#include "server/request/local_link.h"

#include <algorithm>
#include <atomic>
#include <mutex>
#include <utility>
#include <vector>

#include "client/runtime/now.h"
#include "server/base/clock.h"
#include "server/base/gate.h"

namespace kv739::server {
namespace {

// Outlives the link while replicas still hold operations.
class LocalConnection final
    : public ReplySink,
      public std::enable_shared_from_this<LocalConnection> {
 public:
  LocalConnection(LocalServer server, client::NodeIndex node,
                  client::Link::Owner* owner)
      : server_(std::move(server)), node_(node), owner_(owner) {}

  void Pump() {
    if (pump_posted_.exchange(true)) return;
    server_.thread->Post([self = shared_from_this()] {
      self->pump_posted_ = false;
      while (self->SubmitBatch()) {
      }
    });
  }
  void AskMap() {
    server_.thread->Post([self = shared_from_this()] {
      if (!self->gate_.Enter()) return;
      self->owner_->OnMap(
          std::make_unique<kv::ClusterMap>(*self->server_.maps->Get()), "");
      self->gate_.Leave();
    });
  }
  void Stop() { gate_.Close(); }

  void Deliver(kv::Result result) override {
    const std::lock_guard lock(mutex_);
    results_.push_back(std::move(result));
  }
  void Flush() override {
    std::vector<kv::Result> results;
    {
      const std::lock_guard lock(mutex_);
      results.swap(results_);
    }
    if (results.empty() || !gate_.Enter()) return;
    owner_->OnAnswers(node_, std::move(results), server_.maps->epoch());
    gate_.Leave();
  }

 private:
  // False if nothing was waiting.
  bool SubmitBatch() {
    if (!gate_.Enter()) return false;
    if (!std::exchange(connected_, true)) owner_->OnConnected(node_);
    const std::vector<client::Outgoing> batch = owner_->TakeBatch(node_);
    if (!batch.empty()) owner_->OnSent();
    gate_.Leave();
    if (batch.empty()) return false;
    const uint64_t now = Clock::Real()->MonotonicNanos();
    const client::Instant client_now = client::Now();
    std::vector<Operation> operations;
    operations.reserve(batch.size());
    for (const client::Outgoing& out : batch) {
      // A copy, because the client may have to send the request again.
      Operation& operation =
          operations.emplace_back(Operation{out.operation->request});
      if (operation.scan != nullptr) {
        operation.scan = std::make_shared<kv::ScanRequest>(*operation.scan);
      }
      if (out.settles) operation.value.clear();
      operation.tag = out.tag;
      operation.has_witnesses = out.has_witnesses;
      operation.sink = shared_from_this();
      operation.session = out.identity.session;
      operation.sequence = out.identity.sequence;
      operation.floor = out.floor;
      operation.session_caller = server_.session_caller(*out.operation);
      operation.start_nanos = now;
      operation.SetSenderFlags(out.flags);
      if (out.deadline == client::kNever) continue;
      const client::Instant left = out.deadline - client_now;
      operation.deadline_nanos = now + std::max<client::Instant>(left, 0) *
                                           (1'000'000 / client::kMillisecond);
    }
    server_.submit(std::move(operations));
    return true;
  }

  const LocalServer server_;
  const client::NodeIndex node_;
  client::Link::Owner* const owner_;  // used only inside gate_
  Gate gate_;
  std::atomic<bool> pump_posted_{false};
  bool connected_ = false;  // of server_.thread
  std::mutex mutex_;        // guards results_
  std::vector<kv::Result> results_;
};

class LocalLink final : public client::Link {
 public:
  explicit LocalLink(std::shared_ptr<LocalConnection> connection)
      : connection_(std::move(connection)) {}

  void Pump() override { connection_->Pump(); }
  void AskMap(client::Instant /*now*/) override { connection_->AskMap(); }
  void Stop() override { connection_->Stop(); }

 private:
  const std::shared_ptr<LocalConnection> connection_;
};

}  // namespace

std::unique_ptr<client::Link> MakeLocalLink(LocalServer server,
                                            client::NodeIndex node,
                                            client::Link::Owner* owner) {
  return std::make_unique<LocalLink>(
      std::make_shared<LocalConnection>(std::move(server), node, owner));
}

}  // namespace kv739::server
