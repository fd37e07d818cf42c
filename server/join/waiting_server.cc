#include "server/join/waiting_server.h"

#include <grpcpp/generic/async_generic_service.h>
#include <grpcpp/resource_quota.h>
#include <grpcpp/server.h>
#include <grpcpp/server_builder.h>

#include <mutex>
#include <utility>

#include "absl/strings/str_join.h"
#include "absl/strings/str_replace.h"
#include "kv/directory/directory.h"
#include "proto/grpc_tls.h"
#include "raft/v1/raft.grpc.pb.h"
#include "server/log/logging.h"
#include "server/net/poller.h"
#include "server/os/listen_address.h"
#include "server/os/local_address.h"
#include "server/peer/acceptor.h"
#include "server/rpc/callers.h"
#include "server/rpc/credentials.h"
#include "server/rpc/grpc_status.h"

namespace kv739::server {
namespace {

namespace wire = ::raft::v1;

// Of a start port: calls at a time, and gRPC's memory.
constexpr int kMaxCalls = 16;
constexpr size_t kMaxBytes = size_t{64} << 20;

// What is said to those who want something else than to ask.
class Reason {
 public:
  void Set(const std::string& why) {
    const std::lock_guard lock(mutex_);
    text_ = why;
  }
  grpc::Status Refusal() const {
    const std::lock_guard lock(mutex_);
    // Of what stands between colons in an error of a connection people are
    // shown the last part.
    return {grpc::StatusCode::UNAVAILABLE,
            absl::StrReplaceAll("not started yet, " + text_, {{": ", ", "}})};
  }

 private:
  mutable std::mutex mutex_;
  std::string text_ = "looking for the other servers";
};

// Threads: any.
class MemberCalls {
 public:
  void Note(MemberCall call) {
    const std::lock_guard lock(mutex_);
    if (!latest_ || latest_->map == nullptr || call.map != nullptr) {
      latest_ = std::move(call);
    }
  }
  std::optional<MemberCall> Latest() const {
    const std::lock_guard lock(mutex_);
    return latest_;
  }

 private:
  mutable std::mutex mutex_;
  std::optional<MemberCall> latest_;
};

class InquiryService : public wire::Raft::CallbackService {
 public:
  InquiryService(const kv::ClusterMap& file, uint64_t incarnation,
                 std::shared_ptr<const Access> access, MemberCalls* calls)
      : reply_(ReplyWhileWaiting(std::make_shared<const kv::ClusterMap>(file),
                                 incarnation)),
        map_(file.nodes.empty() ? "" : kv::EncodeClusterMap(file)),
        access_(std::move(access)),
        calls_(calls) {}

  grpc::ServerUnaryReactor* Inquire(grpc::CallbackServerContext* context,
                                    const wire::InquireRequest* request,
                                    wire::InquireResponse* response) override {
    Callers callers(access_);
    absl::Status may = callers.Check(*context, CallerMust::kBeNode);
    if (!may.ok()) callers.NoteRefused(*context, "Raft.Inquire", may);
    if (may.ok() && !request->map().empty()) NoteOffer(*request);
    if (may.ok() && map_.empty()) {
      may = absl::NotFoundError("this server is waiting to join a cluster");
    }
    if (may.ok()) {
      response->set_cluster_id(reply_.map->cluster_id);
      response->set_map(map_);
      response->set_met(reply_.met);
      response->set_is_new(reply_.is_new);
      response->set_incarnation(reply_.incarnation);
    }
    grpc::ServerUnaryReactor* reactor = context->DefaultReactor();
    reactor->Finish(may.ok() ? grpc::Status::OK : ToGrpcStatus(may));
    return reactor;
  }

 private:
  void NoteOffer(const wire::InquireRequest& request) {
    absl::StatusOr<kv::ClusterMap> map = kv::DecodeClusterMap(request.map());
    const auto caller = kv::Address::Parse(request.address());
    if (!map.ok() || !caller.ok()) return;
    calls_->Note({caller->host,
                  std::make_shared<const kv::ClusterMap>(*std::move(map))});
  }

  const InquiryReply reply_;
  const std::string map_;
  const std::shared_ptr<const Access> access_;
  MemberCalls* const calls_;
};

class Refusals : public grpc::CallbackGenericService {
 public:
  explicit Refusals(const Reason* reason) : reason_(reason) {}

  grpc::ServerGenericBidiReactor* CreateReactor(
      grpc::GenericCallbackServerContext* context) override {
    context->AddTrailingMetadata(kNotStartedMetadata, "1");
    return new Refused(reason_->Refusal());
  }

 private:
  class Refused : public grpc::ServerGenericBidiReactor {
   public:
    explicit Refused(grpc::Status why) { Finish(std::move(why)); }
    void OnDone() override { delete this; }
  };

  const Reason* const reason_;
};

class WaitingServer : public Presence {
 public:
  WaitingServer(const kv::ClusterMap& file, uint64_t incarnation,
                std::shared_ptr<const Access> access)
      : access_(std::move(access)),
        inquiries_(file, incarnation, access_, &calls_),
        refusals_(&reason_) {}

  ~WaitingServer() override {
    if (acceptor_ != nullptr) {
      poller_.Stop();
      acceptor_->Stop();
    }
    if (server_ != nullptr) server_->Shutdown(gpr_now(GPR_CLOCK_MONOTONIC));
  }

  absl::Status Start(const std::string& listen, grpc::Service* extra) {
    absl::StatusOr<Listening> listening = ListenOn(listen);
    if (!listening.ok()) return listening.status();
    grpc::ServerBuilder builder;
    // gRPC would decompress without a bound, and servers do not compress.
    builder.AddChannelArgument(GRPC_ARG_ENABLE_PER_MESSAGE_DECOMPRESSION, 0);
    clients_ = std::make_unique<GrpcDoor>(access_, &builder);
    builder.RegisterService(&inquiries_);
    builder.RegisterCallbackGenericService(&refusals_);
    if (extra != nullptr) {
      // A connection without a call gets as long as one that says nothing.
      builder.AddChannelArgument(
          GRPC_ARG_MAX_CONNECTION_IDLE_MS,
          static_cast<int>(absl::ToInt64Milliseconds(Acceptor::kPatience)));
      builder.AddChannelArgument(GRPC_ARG_MAX_CONCURRENT_STREAMS, kMaxCalls);
      builder
          .SetResourceQuota(
              grpc::ResourceQuota().Resize(kMaxBytes).SetMaxThreads(kMaxCalls))
          .SetMaxReceiveMessageSize(4096)
          .RegisterService(extra);
    }
    server_ = builder.BuildAndStart();
    if (server_ == nullptr) {
      return absl::FailedPreconditionError("cannot start the gRPC server");
    }
    Acceptor::Options options;
    options.access = access_;
    options.on_peer = [this](Stream stream, const PeerIdentity&) {
      calls_.Note({RemoteHostOf(stream.fd()), nullptr});
    };
    options.on_bad_peer = [](int, const absl::Status&) {};
    options.on_client = [](Stream, SharedPool::Place) {};
    options.on_other = [this](Socket socket, int listener, bool tls,
                              SharedPool::Place place) {
      clients_->Take(std::move(socket), listener, tls, std::move(place));
    };
    options.on_stranger = [this](const std::string& from,
                                 const absl::Status& why) {
      access_->Note(nullptr, from, "connect", "", why);
    };
    options.is_of_cluster = ComesFromThisHost;
    acceptor_ = std::make_unique<Acceptor>(&poller_, std::move(options));
    acceptor_->Start(std::move(listening->sockets));
    poller_.Start();
    LogInfo(EventType::kServer, "waiting for ",
            extra == nullptr ? "the other servers" : "a start request",
            ", bound to ", absl::StrJoin(listening->addresses, ", "));
    addresses_ = std::move(listening->addresses);
    return absl::OkStatus();
  }

  void Explain(const std::string& why) override { reason_.Set(why); }
  std::optional<MemberCall> Called() const override { return calls_.Latest(); }
  std::vector<std::string> Addresses() const override { return addresses_; }

 private:
  const std::shared_ptr<const Access> access_;
  std::vector<std::string> addresses_;
  Reason reason_;
  MemberCalls calls_;
  InquiryService inquiries_;
  Refusals refusals_;
  Poller poller_;
  std::unique_ptr<GrpcDoor> clients_;
  std::unique_ptr<grpc::Server> server_;
  std::unique_ptr<Acceptor> acceptor_;
};

}  // namespace

absl::StatusOr<std::unique_ptr<Presence>> StartWaitingServer(
    const std::string& listen, const kv::ClusterMap& file, uint64_t incarnation,
    std::shared_ptr<const Access> access, grpc::Service* extra) {
  auto server =
      std::make_unique<WaitingServer>(file, incarnation, std::move(access));
  if (absl::Status s = server->Start(listen, extra); !s.ok()) return s;
  return server;
}

}  // namespace kv739::server
