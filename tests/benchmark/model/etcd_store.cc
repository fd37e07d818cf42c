#include <grpcpp/grpcpp.h>

#include <algorithm>
#include <atomic>
#include <deque>
#include <thread>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/time/clock.h"
#include "etcd.grpc.pb.h"
#include "tests/benchmark/model/store.h"
#include "tests/fault/model/calls.h"
#include "tests/support/process/cluster.h"

namespace kv739::test {
namespace {

namespace etcd = etcdserverpb;

constexpr int kEtcdMembers = 5;
constexpr int kCompareModRevision = 2;

// Each channel has its own connection.
std::shared_ptr<grpc::Channel> ConnectToEtcd(uint16_t port) {
  grpc::ChannelArguments arguments;
  arguments.SetInt(GRPC_ARG_USE_LOCAL_SUBCHANNEL_POOL, 1);
  arguments.SetMaxReceiveMessageSize(-1);
  return grpc::CreateCustomChannel(absl::StrCat("127.0.0.1:", port),
                                   grpc::InsecureChannelCredentials(),
                                   arguments);
}

// As in etcd's own client, the watches of a connection share one stream.
class EtcdWatchers : public Store::Watchers {
 public:
  EtcdWatchers(Store::OnEvent on_event, Store::Done failed)
      : on_event_(std::move(on_event)), failed_(std::move(failed)) {}
  ~EtcdWatchers() override {
    closing_ = true;
    for (Connection& connection : connections_) {
      connection.context.TryCancel();
      if (connection.reader.joinable()) connection.reader.join();
    }
  }

  absl::Status Connect(uint16_t port, const std::string& prefix, int count) {
    Connection& connection = connections_.emplace_back();
    connection.stub = etcd::Watch::NewStub(ConnectToEtcd(port));
    connection.stream = connection.stub->Watch(&connection.context);
    etcd::WatchRequest request;
    request.mutable_create_request()->set_key(prefix);
    request.mutable_create_request()->set_range_end(prefix + "\xff");
    for (int i = 0; i < count; ++i) {
      etcd::WatchResponse response;
      if (!connection.stream->Write(request) ||
          !connection.stream->Read(&response) || !response.created()) {
        return absl::UnavailableError("etcd did not start a watch");
      }
    }
    connection.reader = std::thread([this, &connection] { Read(connection); });
    return absl::OkStatus();
  }

 private:
  struct Connection {
    std::unique_ptr<etcd::Watch::Stub> stub;
    grpc::ClientContext context;
    std::unique_ptr<
        grpc::ClientReaderWriter<etcd::WatchRequest, etcd::WatchResponse>>
        stream;
    std::thread reader;
  };

  void Read(Connection& connection) {
    etcd::WatchResponse response;
    while (connection.stream->Read(&response) && !response.canceled()) {
      for (const etcd::Event& event : response.events()) {
        on_event_(event.kv().key(), event.kv().value());
      }
    }
    if (!closing_) failed_(absl::UnavailableError("etcd ended a watch"));
  }

  const Store::OnEvent on_event_;
  const Store::Done failed_;
  std::atomic<bool> closing_ = false;
  std::deque<Connection> connections_;
};

// All requests go to the leader.
class EtcdStore : public Store {
 public:
  ~EtcdStore() override {
    queue_.Shutdown();
    collector_.join();
  }

  absl::Status Start(const std::string& program) {
    for (int i = 0; i < kEtcdMembers; ++i) {
      KV739_RETURN_IF_FAILED(Launch(program, i));
    }
    if (!Eventually([this] { return FindLeader(); })) {
      return absl::UnavailableError("etcd did not elect a leader:\n" +
                                    ReadFile(directory_.path() + "/log"));
    }
    stub_ = etcd::KV::NewStub(ConnectToEtcd(leader_port_));
    return absl::OkStatus();
  }

  void Put(const std::string& key, const std::string& value, int64_t /*ttl_ms*/,
           Done done) override {
    etcd::PutRequest request;
    request.set_key(key);
    request.set_value(value);
    Call* call = NewCall(std::move(done));
    stub_->AsyncPut(&call->context, request, &queue_)
        ->Finish(&call->put, &call->status, call);
  }

  KeyPair NewPair(const std::string& prefix) override {
    return {{prefix + "a0", prefix + "b0"}};
  }

  void Transact(KeyPair* pair, const std::string& value, Done done) override {
    etcd::TxnRequest request;
    for (size_t i = 0; i < 2; ++i) {
      etcd::Compare* compare = request.add_compare();
      compare->set_target(kCompareModRevision);
      compare->set_key(pair->keys[i]);
      compare->set_mod_revision(static_cast<int64_t>(pair->versions[i]));
      etcd::PutRequest* put = request.add_success()->mutable_request_put();
      put->set_key(pair->keys[i]);
      put->set_value(value);
    }
    Call* call = NewCall(std::move(done));
    call->pair = pair;
    stub_->AsyncTxn(&call->context, request, &queue_)
        ->Finish(&call->txn, &call->status, call);
  }

  absl::StatusOr<std::unique_ptr<Watchers>> Watch(const std::string& prefix,
                                                  int count, OnEvent on_event,
                                                  Done failed) override {
    auto watchers =
        std::make_unique<EtcdWatchers>(std::move(on_event), std::move(failed));
    for (int left = std::min(count, kWatchConnections); left > 0; --left) {
      KV739_RETURN_IF_FAILED(
          watchers->Connect(leader_port_, prefix, count / left));
      count -= count / left;
    }
    return watchers;
  }

 private:
  struct Call {
    Done done;
    KeyPair* pair = nullptr;
    grpc::ClientContext context;
    grpc::Status status;
    etcd::PutResponse put;
    etcd::TxnResponse txn;
  };

  static Call* NewCall(Done done) {
    auto* call = new Call;
    call->done = std::move(done);
    call->context.set_deadline(absl::ToChronoTime(absl::Now() + kPatience));
    return call;
  }

  static absl::Status OutcomeOf(const Call& call) {
    if (!call.status.ok()) {
      return absl::UnavailableError("etcd: " + call.status.error_message());
    }
    if (call.pair == nullptr) return absl::OkStatus();
    if (!call.txn.succeeded()) return absl::AbortedError("a comparison failed");
    call.pair->versions.fill(call.txn.header().revision());
    return absl::OkStatus();
  }

  void Collect() {
    void* tag = nullptr;
    for (bool ok = false; queue_.Next(&tag, &ok);) {
      const std::unique_ptr<Call> call(static_cast<Call*>(tag));
      call->done(OutcomeOf(*call));
    }
  }

  // The members' client ports come first, then their peer ports.
  std::string Url(int port) const {
    return absl::StrCat("http://127.0.0.1:", ports_[port]);
  }

  absl::Status Launch(const std::string& program, int member) {
    std::vector<std::string> peers(kEtcdMembers);
    for (int i = 0; i < kEtcdMembers; ++i) {
      peers[i] = absl::StrCat("m", i, "=", Url(kEtcdMembers + i));
    }
    ProcessOptions options;
    options.arguments = {
        program,
        absl::StrCat("--name=m", member),
        absl::StrCat("--data-dir=", directory_.path(), "/m", member),
        "--logger=zap",
        "--log-level=error",
        "--initial-cluster=" + absl::StrJoin(peers, ","),
        "--initial-advertise-peer-urls=" + Url(kEtcdMembers + member),
        "--listen-peer-urls=" + Url(kEtcdMembers + member),
        "--advertise-client-urls=" + Url(member),
        "--listen-client-urls=" + Url(member)};
    options.output = options.error = directory_.path() + "/log";
    auto process = Process::Start(options);
    if (!process.ok()) return process.status();
    members_.push_back(*std::move(process));
    return absl::OkStatus();
  }

  bool FindLeader() {
    for (int i = 0; i < kEtcdMembers; ++i) {
      grpc::ClientContext context;
      context.set_deadline(absl::ToChronoTime(absl::Now() + absl::Seconds(2)));
      etcd::StatusResponse response;
      if (!members_[i]->running() ||
          !etcd::Maintenance::NewStub(ConnectToEtcd(ports_[i]))
               ->Status(&context, {}, &response)
               .ok()) {
        return false;
      }
      if (response.leader() == response.header().member_id()) {
        leader_port_ = ports_[i];
      }
    }
    return leader_port_ != 0;
  }

  TempDir directory_;
  Ports ports_{2 * kEtcdMembers};
  std::vector<std::unique_ptr<Process>> members_;
  uint16_t leader_port_ = 0;
  std::unique_ptr<etcd::KV::Stub> stub_;
  grpc::CompletionQueue queue_;
  std::thread collector_{[this] { Collect(); }};
};

}  // namespace

absl::StatusOr<std::unique_ptr<Store>> StartEtcd(const std::string& program) {
  auto store = std::make_unique<EtcdStore>();
  KV739_RETURN_IF_FAILED(store->Start(program));
  return store;
}

}  // namespace kv739::test
