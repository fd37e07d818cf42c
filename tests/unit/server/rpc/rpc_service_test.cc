// Unary calls, cluster, admin and health against a fake handler.
#include <google/protobuf/descriptor.pb.h>
#include <google/protobuf/descriptor_database.h>
#include <grpcpp/generic/generic_stub.h>
#include <netdb.h>
#include <netinet/in.h>
#include <sys/socket.h>
#include <unistd.h>

#include <atomic>
#include <condition_variable>
#include <cstring>
#include <thread>

#include "absl/strings/str_replace.h"
#include "gmock/gmock.h"
#include "grpc/reflection/v1alpha/reflection.grpc.pb.h"
#include "gtest/gtest.h"
#include "kv739/v1/kv.grpc.pb.h"
#include "server/frontend/grpc/operation_codec.h"
#include "server/os/listen_address.h"
#include "server/rpc/grpc_status.h"
#include "tests/support/requests.h"
#include "tests/unit/server/rpc/rpc_fakes.h"

namespace kv739::server {
namespace {

using ::testing::HasSubstr;

class RpcServiceTest : public RpcFixture {
 protected:
  void Start(RpcServerOptions options = TestOptions()) {
    RpcFixture::Start(std::move(options));
    stub_ = v1::KeyValue::NewStub(channel_);
  }

  std::unique_ptr<v1::KeyValue::Stub> stub_;
};

TEST_F(RpcServiceTest, GetCarriesKeyAndValue) {
  handler_.SetAnswer([](const Operation& operation) {
    EXPECT_EQ(kv::Label::Of(operation), label::kGet);
    EXPECT_EQ(operation.key, "k");
    EXPECT_GT(operation.start_nanos, 0u);
    kv::Result reply;
    reply.found = true;
    reply.value = std::string("v\0w", 3);
    reply.version = 77;
    return reply;
  });
  Start();
  grpc::ClientContext context;
  SetPatience(&context);
  v1::GetRequest request;
  request.set_key("k");
  v1::GetResponse response;
  const grpc::Status status = stub_->Get(&context, request, &response);
  ASSERT_TRUE(status.ok()) << status.error_message();
  EXPECT_TRUE(response.found());
  EXPECT_EQ(response.value(), std::string("v\0w", 3));
  EXPECT_EQ(response.version(), 77u);
}

TEST_F(RpcServiceTest, StaleGetIsAKindOfItsOwn) {
  handler_.SetAnswer([](const Operation& operation) {
    EXPECT_EQ(kv::Label::Of(operation), label::kGetStale);
    return kv::Result();
  });
  Start();
  grpc::ClientContext context;
  SetPatience(&context);
  v1::GetRequest request;
  request.set_consistency(v1::STALE);
  v1::GetResponse response;
  EXPECT_TRUE(stub_->Get(&context, request, &response).ok());
  EXPECT_FALSE(response.found());
}

TEST_F(RpcServiceTest, ScansCarryAllTheirFields) {
  kv::ScanRequest seen;
  kv::Label kind = label::kGet;
  handler_.SetAnswer([&](const Operation& operation) {
    seen = *operation.scan;
    kind = kv::Label::Of(operation);
    kv::Result reply;
    reply.page = std::make_shared<kv::ScanPage>();
    reply.page->entries = {{{"1", 7}, "a"}, {{"", 9}, "b"}};
    reply.page->more = true;
    reply.page->next_slot = 12;
    reply.page->next_from = "c";
    return reply;
  });
  Start();
  v1::ScanRequest request;
  request.set_slot(11);
  request.set_from("from");
  request.set_prefix("prefix");
  request.set_max_keys(100);
  request.set_max_bytes(1000);
  request.set_keys_only(true);
  for (const auto consistency : {v1::LINEARIZABLE, v1::STALE}) {
    request.set_consistency(consistency);
    grpc::ClientContext context;
    SetPatience(&context);
    v1::ScanResponse response;
    const grpc::Status status = stub_->Scan(&context, request, &response);
    handler_.Sync();
    ASSERT_TRUE(status.ok()) << status.error_message();
    EXPECT_EQ(kind,
              consistency == v1::STALE ? label::kScanStale : label::kScan);
    EXPECT_EQ(seen.slot, 11u);
    EXPECT_EQ(seen.from, "from");
    EXPECT_EQ(seen.prefix, "prefix");
    EXPECT_EQ(seen.max_keys, 100u);
    EXPECT_EQ(seen.max_bytes, 1000u);
    EXPECT_TRUE(seen.keys_only);
    ASSERT_EQ(response.entries_size(), 2);
    EXPECT_EQ(response.entries(0).key(), "a");
    EXPECT_EQ(response.entries(0).value(), "1");
    EXPECT_EQ(response.entries(1).version(), 9u);
    EXPECT_TRUE(response.more());
    EXPECT_EQ(response.next_slot(), 12u);
    EXPECT_EQ(response.next_from(), "c");
  }
}

TEST_F(RpcServiceTest, WritesCarryAllTheirFields) {
  Operation seen;
  handler_.SetAnswer([&](const Operation& operation) {
    static_cast<kv::Request&>(seen) = operation;
    kv::Result reply;
    reply.found = true;
    reply.value = "old";
    reply.version = 9;
    reply.swapped = kv::Label::Of(operation) == label::kCompareAndSwap;
    return reply;
  });
  Start();
  auto fill = [](auto* request) {
    request->set_key("key");
    request->mutable_id()->set_session(11);
    request->mutable_id()->set_sequence(12);
    request->mutable_id()->set_floor(10);
  };
  auto check = [&](kv::Label kind, const std::string& value,
                   const grpc::Status& status,
                   const v1::WriteResponse& response) {
    handler_.Sync();
    EXPECT_TRUE(status.ok()) << status.error_message();
    EXPECT_EQ(kv::Label::Of(seen), kind);
    EXPECT_EQ(seen.key, "key");
    EXPECT_EQ(seen.value, value);
    EXPECT_EQ(seen.session, 11u);
    EXPECT_EQ(seen.sequence, 12u);
    EXPECT_EQ(seen.floor, 10u);
    EXPECT_TRUE(response.existed());
    EXPECT_EQ(response.old_value(), "old");
    EXPECT_EQ(response.version(), 9u);
    EXPECT_EQ(response.swapped(), kind == label::kCompareAndSwap);
    handler_.Sync();
  };
  {
    grpc::ClientContext context;
    SetPatience(&context);
    v1::PutRequest request;
    fill(&request);
    request.set_value("put");
    v1::WriteResponse response;
    check(label::kPut, "put", stub_->Put(&context, request, &response),
          response);
  }
  {
    grpc::ClientContext context;
    SetPatience(&context);
    v1::DeleteRequest request;
    fill(&request);
    v1::WriteResponse response;
    check(label::kDelete, "", stub_->Delete(&context, request, &response),
          response);
  }
  {
    grpc::ClientContext context;
    SetPatience(&context);
    v1::AppendRequest request;
    fill(&request);
    request.set_value("append");
    v1::WriteResponse response;
    check(label::kAppend, "append", stub_->Append(&context, request, &response),
          response);
  }
  {
    grpc::ClientContext context;
    SetPatience(&context);
    v1::CompareAndSwapRequest request;
    fill(&request);
    request.set_value("cas");
    request.set_expected_version(8);
    v1::WriteResponse response;
    check(label::kCompareAndSwap, "cas",
          stub_->CompareAndSwap(&context, request, &response), response);
    EXPECT_EQ(seen.options.Get(kv::Option::kIfVersion), 8u);
  }
}

TEST_F(RpcServiceTest, OpenSessionNamesTheGroup) {
  handler_.SetAnswer([](const Operation& operation) {
    EXPECT_EQ(kv::Label::Of(operation), label::kOpenSession);
    EXPECT_EQ(operation.group, raft::GroupId(3));
    kv::Result reply;
    reply.session = 99;
    return reply;
  });
  Start();
  grpc::ClientContext context;
  SetPatience(&context);
  v1::OpenSessionRequest request;
  request.set_group(3);
  v1::OpenSessionResponse response;
  EXPECT_TRUE(stub_->OpenSession(&context, request, &response).ok());
  EXPECT_EQ(response.session(), 99u);
}

TEST_F(RpcServiceTest, ErrorsAreStatusesWithTheErrorInTheTrailer) {
  kv::Code code = kv::Code::kOk;
  handler_.SetAnswer([&](const Operation&) {
    kv::Result reply;
    reply.code = code;
    reply.message = "because";
    reply.leader = "localhost:50052";
    reply.map_epoch = 8;
    reply.group = raft::GroupId(2);
    return reply;
  });
  Start();
  const struct {
    kv::Code reply;
    grpc::StatusCode status;
    v1::ErrorCode error;
  } kCases[] = {
      {kv::Code::kInvalidArgument, grpc::INVALID_ARGUMENT,
       v1::INVALID_ARGUMENT},
      {kv::Code::kNotLeader, grpc::UNAVAILABLE, v1::NOT_LEADER},
      {kv::Code::kWrongGroup, grpc::FAILED_PRECONDITION, v1::WRONG_GROUP},
      {kv::Code::kOverloaded, grpc::RESOURCE_EXHAUSTED, v1::OVERLOADED},
      {kv::Code::kUnavailable, grpc::UNAVAILABLE, v1::UNAVAILABLE},
      {kv::Code::kUnknown, grpc::UNKNOWN, v1::UNKNOWN},
      {kv::Code::kSessionUnknown, grpc::FAILED_PRECONDITION,
       v1::SESSION_UNKNOWN},
      {kv::Code::kSequenceRefused, grpc::FAILED_PRECONDITION,
       v1::SEQUENCE_REFUSED},
      {kv::Code::kValueTooLarge, grpc::INVALID_ARGUMENT, v1::VALUE_TOO_LARGE},
      {kv::Code::kInternal, grpc::INTERNAL, v1::INTERNAL},
  };
  for (const auto& c : kCases) {
    code = c.reply;
    handler_.Sync();
    grpc::ClientContext context;
    SetPatience(&context);
    v1::WriteResponse response;
    const grpc::Status status =
        stub_->Put(&context, v1::PutRequest(), &response);
    EXPECT_EQ(status.error_code(), c.status);
    EXPECT_EQ(status.error_message(), "because");
    const auto& trailers = context.GetServerTrailingMetadata();
    auto it = trailers.find(kErrorTrailer);
    ASSERT_NE(it, trailers.end());
    v1::Error error;
    ASSERT_TRUE(error.ParseFromArray(it->second.data(),
                                     static_cast<int>(it->second.size())));
    EXPECT_EQ(error.code(), c.error);
    EXPECT_EQ(error.message(), "because");
    EXPECT_EQ(error.leader(), "localhost:50052");
    EXPECT_EQ(error.map_epoch(), 8u);
    EXPECT_EQ(error.group(), 2u);
  }
}

TEST_F(RpcServiceTest, RejectionsBeforeDecodingHaveTheTrailerToo) {
  Start();
  const auto code_of = [this](const v1::TxnRequest& request, bool stranger) {
    grpc::ClientContext context;
    SetPatience(&context);
    if (stranger) context.AddMetadata("kv739-cluster", "another");
    v1::TxnResponse response;
    EXPECT_FALSE(stub_->Txn(&context, request, &response).ok());
    v1::Error error;
    for (const auto& [name, value] : context.GetServerTrailingMetadata()) {
      if (name != kErrorTrailer) continue;
      EXPECT_TRUE(error.ParseFromString({value.data(), value.size()}));
    }
    return error.code();
  };
  v1::TxnRequest request;
  EXPECT_EQ(code_of(request, true), v1::UNAVAILABLE);
  for (int n = 0; n <= kMaxRequestFields; ++n)
    v1::TxnRequest::GetReflection()->MutableUnknownFields(&request)->AddVarint(
        100, 0);
  EXPECT_EQ(code_of(request, false), v1::INVALID_ARGUMENT);
}

TEST_F(RpcServiceTest, ManyCallsAtOnceGrowThePoolAndBeyondItAreRefused) {
  RpcServerOptions options = TestOptions();
  options.key_value.armed_calls = 2;
  options.key_value.max_calls = 10;
  Start(options);
  constexpr int kRunning = 8;  // max_calls - armed_calls
  std::vector<std::thread> threads;
  std::atomic<int> answered{0};
  for (int i = 0; i < kRunning; ++i) {
    threads.emplace_back([&] {
      grpc::ClientContext context;
      SetPatience(&context);
      v1::WriteResponse response;
      if (stub_->Put(&context, v1::PutRequest(), &response).ok()) ++answered;
    });
  }
  std::vector<Operation> operations;
  while (operations.size() < kRunning) {
    for (Operation& operation : handler_.Take(1)) {
      operations.push_back(std::move(operation));
    }
  }
  for (int i = 0; i < 5; ++i) {
    grpc::ClientContext context;
    SetPatience(&context);
    v1::WriteResponse response;
    EXPECT_EQ(stub_->Put(&context, v1::PutRequest(), &response).error_code(),
              grpc::RESOURCE_EXHAUSTED);
  }
  for (Operation& operation : operations) {
    operation.sink->Deliver(kv::Result{.label = label::kPut});
    operation.sink->Flush();
  }
  for (std::thread& thread : threads) thread.join();
  EXPECT_EQ(answered, kRunning);
}

TEST_F(RpcServiceTest, CallObjectsDoNotMixUpValues) {
  handler_.SetAnswer([](const Operation& operation) {
    kv::Result reply;
    reply.found = !operation.key.empty();
    reply.value = operation.key;
    return reply;
  });
  RpcServerOptions options = TestOptions();
  options.key_value.armed_calls = 1;
  Start(options);
  for (int i = 0; i < 200; ++i) {
    grpc::ClientContext context;
    SetPatience(&context);
    v1::GetRequest request;
    // Every third is large, every other one empty.
    const std::string key =
        i % 2 == 0 ? "" : std::string(i % 3 == 0 ? 100000 : 5, 'a' + i % 26);
    request.set_key(key);
    v1::GetResponse response;
    ASSERT_TRUE(stub_->Get(&context, request, &response).ok());
    ASSERT_EQ(response.value(), key);
    ASSERT_EQ(response.found(), !key.empty());
  }
}

TEST_F(RpcServiceTest, ATooLargeMessageFailsItsCallAlone) {
  handler_.SetAnswer([](const Operation&) { return kv::Result(); });
  Start();
  v1::PutRequest request;
  request.set_value(std::string(18 << 20, 'x'));
  {
    grpc::ClientContext context;
    SetPatience(&context);
    v1::WriteResponse response;
    const grpc::Status status = stub_->Put(&context, request, &response);
    EXPECT_EQ(status.error_code(), grpc::RESOURCE_EXHAUSTED);
    EXPECT_THAT(status.error_message(), HasSubstr("larger than max"));
  }
  request.set_value(std::string(1'024'000, 'x'));
  grpc::ClientContext context;
  SetPatience(&context);
  v1::WriteResponse response;
  EXPECT_TRUE(stub_->Put(&context, request, &response).ok());
}

TEST_F(RpcServiceTest, AClientThatGoesAwayLeavesItsOperationUnharmed) {
  Start();
  {
    grpc::ClientContext context;
    SetPatience(&context);
    std::thread canceller([&] {
      std::vector<Operation> operations = handler_.Take(1);
      context.TryCancel();
      operations[0].sink->Deliver(kv::Result());
      operations[0].sink->Flush();
    });
    v1::GetResponse response;
    stub_->Get(&context, v1::GetRequest(), &response);
    canceller.join();
  }
  handler_.SetAnswer([](const Operation&) { return kv::Result(); });
  grpc::ClientContext context;
  SetPatience(&context);
  v1::GetResponse response;
  EXPECT_TRUE(stub_->Get(&context, v1::GetRequest(), &response).ok());
}

TEST_F(RpcServiceTest, TicksComeByThemselves) {
  Start();
  handler_.AwaitTicks(10);
}

TEST_F(RpcServiceTest, MapIsGivenInSlotRanges) {
  Start();
  auto stub = v1::Cluster::NewStub(channel_);
  grpc::ClientContext context;
  SetPatience(&context);
  v1::GetMapResponse response;
  ASSERT_TRUE(stub->GetMap(&context, v1::GetMapRequest(), &response).ok());
  EXPECT_EQ(response.cluster_id(), 7390u);
  EXPECT_EQ(response.epoch(), 5u);
  ASSERT_EQ(response.nodes_size(), 1);
  EXPECT_EQ(response.nodes(0).address(), "127.0.0.1:4711");
  ASSERT_EQ(response.slots_size(), 1);
  EXPECT_EQ(response.slots(0).first(), 0u);
  EXPECT_EQ(response.slots(0).last(), kv::kSlotCount - 1);
}

TEST(EncodeMapTest, RangesEndWhereTheOwnerChanges) {
  kv::ClusterMap map = MakeMap({1, 2});
  for (int slot = 10; slot < 20; ++slot) map.slots[slot] = raft::GroupId(1);
  v1::GetMapResponse out;
  EncodeMap(map, &out);
  ASSERT_EQ(out.slots_size(), 3);
  EXPECT_EQ(out.slots(0).last(), 9u);
  EXPECT_EQ(out.slots(1).first(), 10u);
  EXPECT_EQ(out.slots(1).last(), 19u);
  EXPECT_EQ(out.slots(1).group(), 1u);
  EXPECT_EQ(out.slots(2).first(), 20u);
  EXPECT_EQ(out.slots(2).group(), 0u);
}

TEST_F(RpcServiceTest, StatusShowsReplicas) {
  ReplicaStats replica;
  replica.group = raft::GroupId(4);
  replica.core.soft.role = raft::Role::kLeader;
  replica.core.soft.leader = raft::NodeId(1);
  replica.core.hard.term = raft::Term(6);
  replica.core.commit = raft::Index(20);
  replica.core.peers.push_back({.id = raft::NodeId(2),
                                .match = raft::Index(19),
                                .recently_active = true,
                                .silent_ticks = 3});
  replica.fault = "its state cannot be read";
  replica.data_model.prepared = 3;
  replica.data_model.oldest_intent = {4500, raft::GroupId(2), "k", 6};
  replica.data_model.expiry_backlog_ms = 1500;
  replica.overload = Bottleneck::kDisk;
  replica.too_slow = {replica.core.peers[0].id};
  handler_.stats.health.slow_link = true;
  handler_.stats.replicas.push_back(replica);
  handler_.stats.map_epoch = 5;
  RpcServerOptions options = TestOptions();
  options.tick_ms = 7;
  options.problems = [] {
    return std::vector<std::string>{"the disk is full"};
  };
  Start(std::move(options));
  auto stub = v1::Cluster::NewStub(channel_);
  grpc::ClientContext context;
  SetPatience(&context);
  v1::GetStatusResponse response;
  ASSERT_TRUE(
      stub->GetStatus(&context, v1::GetStatusRequest(), &response).ok());
  EXPECT_EQ(response.node(), 1u);
  EXPECT_EQ(response.pid(), getpid());
  EXPECT_TRUE(response.healthy());
  EXPECT_FALSE(response.version().empty());
  ASSERT_EQ(response.replicas_size(), 1);
  EXPECT_EQ(response.replicas(0).role(), v1::LEADER);
  EXPECT_EQ(response.replicas(0).term(), 6u);
  ASSERT_EQ(response.replicas(0).peers_size(), 1);
  EXPECT_EQ(response.replicas(0).peers(0).match(), 19u);
  EXPECT_EQ(response.replicas(0).peers(0).silent_ms(), 21u);
  EXPECT_EQ(response.replicas(0).fault(), "its state cannot be read");
  const v1::OpenTransaction& oldest = response.replicas(0).oldest_transaction();
  EXPECT_EQ(oldest.home(), 2u);
  EXPECT_EQ(oldest.seconds(), 4.5);
  EXPECT_EQ(oldest.key(), "k");
  EXPECT_EQ(oldest.keys(), 6u);
  EXPECT_EQ(oldest.others(), 2u);
  EXPECT_EQ(response.replicas(0).expiry_backlog_seconds(), 1.5);
  EXPECT_EQ(response.replicas(0).overload(), v1::ReplicaStatus::DISK);
  EXPECT_TRUE(response.replicas(0).peers(0).too_slow());
  ASSERT_EQ(response.warnings_size(), 1);
  EXPECT_NE(response.warnings(0).find(" has a slow link"), std::string::npos);
  ASSERT_EQ(response.problems_size(), 1);
  EXPECT_EQ(response.problems(0), "the disk is full");
}

// ---- admin ----

class RpcAdminTest : public RpcFixture {
 protected:
  RpcServerOptions Options() {
    RpcServerOptions options = TestOptions();
    options.admin.stop = [this] { stopped_.Notify(); };
    options.admin.exit_now = [this] { exited_.Notify(); };
    return options;
  }
  grpc::Status Die(bool clean) {
    auto stub = v1::Admin::NewStub(channel_);
    grpc::ClientContext context;
    SetPatience(&context);
    v1::DieRequest request;
    request.set_clean(clean);
    v1::DieResponse response;
    return stub->Die(&context, request, &response);
  }
  absl::Notification stopped_;
  absl::Notification exited_;
};

TEST_F(RpcAdminTest, CleanDieAnswersThenStops) {
  Start(Options());
  EXPECT_TRUE(Die(true).ok());
  EXPECT_TRUE(stopped_.WaitForNotificationWithTimeout(kPatience));
  EXPECT_FALSE(exited_.HasBeenNotified());
}

TEST_F(RpcAdminTest, UncleanDieExitsAtOnce) {
  Start(Options());
  EXPECT_TRUE(Die(false).ok());
  EXPECT_TRUE(exited_.WaitForNotificationWithTimeout(kPatience));
  EXPECT_FALSE(stopped_.HasBeenNotified());
}

TEST_F(RpcAdminTest, DieCanBeSwitchedOff) {
  RpcServerOptions options = Options();
  options.admin.allow_die = false;
  Start(options);
  EXPECT_EQ(Die(true).error_code(), grpc::PERMISSION_DENIED);
  EXPECT_EQ(Die(false).error_code(), grpc::PERMISSION_DENIED);
  EXPECT_FALSE(exited_.HasBeenNotified());
  EXPECT_FALSE(stopped_.HasBeenNotified());
}

TEST_F(RpcAdminTest, TransferFindsTheTargetByItsAddress) {
  raft::NodeId wanted;
  absl::StatusOr<raft::NodeId> answer = raft::NodeId(1);
  handler_.SetTransfer([&](raft::GroupId group, raft::NodeId target) {
    EXPECT_EQ(group, raft::GroupId(0));
    wanted = target;
    return answer;
  });
  Start(Options());
  auto stub = v1::Admin::NewStub(channel_);
  auto transfer = [&](const std::string& target,
                      v1::TransferLeaderResponse* response) {
    grpc::ClientContext context;
    SetPatience(&context);
    v1::TransferLeaderRequest request;
    request.set_target(target);
    handler_.Sync();
    const grpc::Status status =
        stub->TransferLeader(&context, request, response);
    handler_.Sync();
    return status;
  };
  v1::TransferLeaderResponse response;
  EXPECT_TRUE(transfer("127.0.0.1:4711", &response).ok());
  EXPECT_EQ(response.leader(), "127.0.0.1:4711");
  EXPECT_EQ(wanted, raft::NodeId(1));
  EXPECT_TRUE(transfer("", &response).ok());
  EXPECT_EQ(wanted, raft::NodeId());
  EXPECT_EQ(transfer("elsewhere:1", &response).error_code(), grpc::NOT_FOUND);
  answer = absl::AbortedError("no");
  EXPECT_EQ(transfer("", &response).error_code(), grpc::ABORTED);
}

// ---- health ----

using HealthResponse = grpc::health::v1::HealthCheckResponse;

class RpcHealthTest : public RpcFixture {
 protected:
  int Check(const std::string& service) {
    auto stub = grpc::health::v1::Health::NewStub(channel_);
    grpc::ClientContext context;
    SetPatience(&context);
    grpc::health::v1::HealthCheckRequest request;
    request.set_service(service);
    HealthResponse response;
    const grpc::Status status = stub->Check(&context, request, &response);
    return status.ok() ? static_cast<int>(response.status())
                       : -static_cast<int>(status.error_code());
  }
};

TEST_F(RpcHealthTest, EachServiceHasItsOwn) {
  handler_.SetHasLeader(false);
  Start();
  EXPECT_EQ(Check(""), HealthResponse::NOT_SERVING);
  EXPECT_EQ(Check("kv739.v1.KeyValue"), HealthResponse::NOT_SERVING);
  EXPECT_EQ(Check("kv739.v1.Cluster"), HealthResponse::SERVING);
  EXPECT_EQ(Check("kv739.v1.Admin"), HealthResponse::SERVING);
  EXPECT_EQ(Check("raft.v1.Raft"), HealthResponse::SERVING);
  EXPECT_EQ(Check("nonsense"), -static_cast<int>(grpc::NOT_FOUND));
}

TEST_F(RpcHealthTest, WatchersSeeEachChangeAndTheStop) {
  handler_.SetHasLeader(false);
  Start();
  auto stub = grpc::health::v1::Health::NewStub(channel_);
  grpc::ClientContext context;
  SetPatience(&context);
  grpc::health::v1::HealthCheckRequest request;
  request.set_service("kv739.v1.KeyValue");
  auto reader = stub->Watch(&context, request);
  HealthResponse response;
  ASSERT_TRUE(reader->Read(&response));
  EXPECT_EQ(response.status(), HealthResponse::NOT_SERVING);
  handler_.SetHasLeader(true);
  ASSERT_TRUE(reader->Read(&response));
  EXPECT_EQ(response.status(), HealthResponse::SERVING);
  server_->BeginStop();
  ASSERT_TRUE(reader->Read(&response));
  EXPECT_EQ(response.status(), HealthResponse::NOT_SERVING);
  Stop(absl::Now() + kPatience);
  EXPECT_FALSE(reader->Read(&response));
  EXPECT_EQ(reader->Finish().error_code(), grpc::UNAVAILABLE);
}

TEST_F(RpcHealthTest, WatcherOfAnUnknownServiceIsTold) {
  Start();
  auto stub = grpc::health::v1::Health::NewStub(channel_);
  grpc::ClientContext context;
  SetPatience(&context);
  grpc::health::v1::HealthCheckRequest request;
  request.set_service("nonsense");
  auto reader = stub->Watch(&context, request);
  HealthResponse response;
  ASSERT_TRUE(reader->Read(&response));
  EXPECT_EQ(response.status(), HealthResponse::SERVICE_UNKNOWN);
  context.TryCancel();
}

// ---- reflection ----

TEST_F(RpcServiceTest, ReflectionListsAndDescribesTheServices) {
  namespace reflection = grpc::reflection::v1alpha;
  Start();
  grpc::ClientContext context;
  SetPatience(&context);
  const auto stub = reflection::ServerReflection::NewStub(channel_);
  const auto call = stub->ServerReflectionInfo(&context);
  reflection::ServerReflectionRequest request;
  reflection::ServerReflectionResponse response;
  request.set_list_services("");
  ASSERT_TRUE(call->Write(request) && call->Read(&response));
  const reflection::ListServiceResponse list =
      response.list_services_response();
  EXPECT_EQ(list.service_size(), 7);
  for (const reflection::ServiceResponse& service : list.service()) {
    request.set_file_containing_symbol(service.name());
    ASSERT_TRUE(call->Write(request) && call->Read(&response));
    // The files are complete: they build without others.
    google::protobuf::SimpleDescriptorDatabase files;
    for (const std::string& bytes :
         response.file_descriptor_response().file_descriptor_proto()) {
      google::protobuf::FileDescriptorProto file;
      ASSERT_TRUE(file.ParseFromString(bytes) && files.Add(file));
    }
    EXPECT_NE(google::protobuf::DescriptorPool(&files).FindServiceByName(
                  service.name()),
              nullptr)
        << service.name();
  }
  // The process knows this type, but no service uses it.
  request.set_file_containing_symbol("google.protobuf.FileDescriptorProto");
  ASSERT_TRUE(call->Write(request) && call->Read(&response));
  EXPECT_EQ(response.error_response().error_code(),
            grpc::StatusCode::NOT_FOUND);
  request.set_file_by_filename("missing.proto");
  ASSERT_TRUE(call->Write(request) && call->Read(&response));
  EXPECT_EQ(response.error_response().error_code(),
            grpc::StatusCode::NOT_FOUND);
  request.set_host(std::string(20'000, 'x'));
  call->Write(request);
  EXPECT_EQ(call->Finish().error_code(), grpc::StatusCode::RESOURCE_EXHAUSTED);
}

// ---- the port ----

TEST_F(RpcServiceTest, APortInUseIsSaid) {
  Start();
  RpcServerOptions options = TestOptions();
  const std::string port = std::to_string(server_->port());
  options.listen = "127.0.0.1:" + port;
  const absl::Status status = RpcServer::Create(options).status();
  EXPECT_EQ(status.code(), absl::StatusCode::kFailedPrecondition);
  EXPECT_THAT(std::string(status.message()),
              HasSubstr("port " + port + " in use"));
}

TEST(ListenAddressTest, LocalhostMeansLoopback) {
  const auto addresses = ResolveHostPort("localhost:4711");
  ASSERT_TRUE(addresses.ok()) << addresses.status();
  ASSERT_FALSE(addresses->empty());
  for (const SocketAddress& address : *addresses) {
    char host[NI_MAXHOST];
    ASSERT_EQ(getnameinfo(reinterpret_cast<const sockaddr*>(&address.storage),
                          address.size, host, sizeof host, nullptr, 0,
                          NI_NUMERICHOST),
              0);
    EXPECT_TRUE(std::string(host) == "127.0.0.1" || std::string(host) == "::1")
        << host;
  }
  const auto listening = ListenOn("localhost:0");
  ASSERT_TRUE(listening.ok()) << listening.status();
  EXPECT_EQ(listening->sockets.size(), 1u);
  EXPECT_GT(listening->port, 0);
  EXPECT_EQ(
      ListenOn(absl::StrCat("localhost:", listening->port)).status().code(),
      absl::StatusCode::kFailedPrecondition);
}

TEST(ListenAddressTest, NonsenseIsRefused) {
  for (const char* text : {"", "localhost", ":5", "localhost:", "localhost:x",
                           "localhost:65536", "localhost:-1"}) {
    EXPECT_EQ(ListenOn(text).status().code(),
              absl::StatusCode::kInvalidArgument)
        << text;
  }
}

TEST_F(RpcServiceTest, GarbageOnThePortDoesNoHarm) {
  handler_.SetAnswer([](const Operation&) { return kv::Result(); });
  Start();
  uint32_t random = 12345;
  for (int i = 0; i < 20; ++i) {
    const int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    sockaddr_in address = {};
    address.sin_family = AF_INET;
    address.sin_port = htons(static_cast<uint16_t>(server_->port()));
    address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    ASSERT_EQ(
        connect(fd, reinterpret_cast<sockaddr*>(&address), sizeof(address)), 0);
    std::string bytes = i % 3 == 0   ? "GET / HTTP/1.1\r\n\r\n"
                        : i % 3 == 1 ? "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
                                     : "";
    for (int j = 0; j < 3000; ++j) {
      random = random * 1664525 + 1013904223;
      bytes.push_back(static_cast<char>(random >> 24));
    }
    (void)!send(fd, bytes.data(), bytes.size(), MSG_NOSIGNAL);
    close(fd);
  }
  grpc::ClientContext context;
  SetPatience(&context);
  v1::GetResponse response;
  EXPECT_TRUE(stub_->Get(&context, v1::GetRequest(), &response).ok());
}

// ---- stop ----

TEST_F(RpcServiceTest, StopWaitsForCallsUnderWay) {
  Start();
  grpc::Status status;
  std::thread caller([&] {
    grpc::ClientContext context;
    SetPatience(&context);
    v1::WriteResponse response;
    status = stub_->Put(&context, v1::PutRequest(), &response);
  });
  std::vector<Operation> operations = handler_.Take(1);
  absl::Notification answered;
  std::thread answerer([&] {
    handler_.AwaitTicks(5);
    answered.Notify();
    operations[0].sink->Deliver(kv::Result{.label = label::kPut});
    operations[0].sink->Flush();
  });
  server_->Shutdown(absl::Now() + kPatience);
  EXPECT_TRUE(answered.HasBeenNotified());
  caller.join();
  answerer.join();
  EXPECT_TRUE(status.ok()) << status.error_message();
}

TEST_F(RpcServiceTest, ClientsThatAreSentAwayGetTheirResultsAndMayReturn) {
  Start();
  const auto put = [this] {
    grpc::ClientContext context;
    SetPatience(&context);
    v1::WriteResponse response;
    const grpc::Status status = stub_->Put(&context, {}, &response);
    EXPECT_TRUE(status.ok()) << status.error_message();
  };
  std::thread caller(put);
  std::vector<Operation> operations = handler_.Take(1);
  server_->SendClientsAway();
  EXPECT_TRUE(channel_->WaitForStateChange(
      GRPC_CHANNEL_READY, absl::ToChronoTime(absl::Now() + kPatience)));
  operations[0].sink->Deliver(kv::Result{.label = label::kPut});
  operations[0].sink->Flush();
  caller.join();
  handler_.SetAnswer([](const Operation&) { return kv::Result(); });
  put();
}

TEST(FailedClients, AHostIsRefusedOnceForEachConnectionThatHasFailed) {
  FailedClients clients;
  clients.SetRecording(true);
  clients.Add("ipv4:10.0.0.1:1000");
  clients.Add("ipv4:10.0.0.1:1000");
  clients.Add("ipv4:10.0.0.1:1001");
  clients.Add("ipv6:%5Bfd00::1%5D:1000");
  EXPECT_FALSE(clients.TakeRefusal("10.0.0.1:2000"));
  clients.OnGoAway();
  EXPECT_FALSE(clients.TakeRefusal("10.0.0.2:2000"));
  EXPECT_TRUE(clients.TakeRefusal("[fd00::1]:2000"));
  EXPECT_TRUE(clients.TakeRefusal("10.0.0.1:2001"));
  EXPECT_TRUE(clients.TakeRefusal("10.0.0.1:2002"));
  EXPECT_FALSE(clients.TakeRefusal("10.0.0.1:2003"));
}

TEST(FailedClients, RefusalsEndWithTheNextGoAwayOrWithTheTrouble) {
  FailedClients clients;
  clients.SetRecording(true);
  clients.Add("ipv4:10.0.0.1:1000");
  clients.OnGoAway();
  clients.Add("ipv4:10.0.0.1:1000");  // a call that was in flight
  clients.Add("ipv4:10.0.0.2:1000");
  clients.OnGoAway();
  EXPECT_FALSE(clients.TakeRefusal("10.0.0.1:2000"));
  clients.SetRecording(false);
  EXPECT_FALSE(clients.TakeRefusal("10.0.0.2:2000"));
}

TEST_F(RpcServiceTest, StopCancelsWhatIsNeverAnswered) {
  Start();
  grpc::Status status;
  std::thread caller([&] {
    grpc::ClientContext context;
    SetPatience(&context);
    v1::WriteResponse response;
    status = stub_->Put(&context, v1::PutRequest(), &response);
  });
  std::vector<Operation> operations = handler_.Take(1);
  Stop(absl::Now());
  caller.join();
  EXPECT_FALSE(status.ok());
  // The answer comes when the server is gone.
  operations[0].sink->Deliver(kv::Result{.label = label::kPut});
  operations[0].sink->Flush();
}

TEST(RpcServerTest, ItMayGoBeforeItServes) {
  absl::StatusOr<std::unique_ptr<RpcServer>> server =
      RpcServer::Create(TestOptions());
  ASSERT_TRUE(server.ok()) << server.status();
  (*server)->transport()->Send(raft::NodeId(2), {});
}

// ---- forwarding ----

class FakeForwarder : public CallForwarder {
 public:
  void Forward(ForwardedCall call) override {
    const std::lock_guard lock(mutex_);
    calls_.push_back(std::move(call));
    came_.notify_all();
  }
  ForwardedCall Take() {
    std::unique_lock lock(mutex_);
    came_.wait(lock, [this] { return !calls_.empty(); });
    ForwardedCall call = std::move(calls_.front());
    calls_.erase(calls_.begin());
    return call;
  }
  bool idle() {
    const std::lock_guard lock(mutex_);
    return calls_.empty();
  }

 private:
  std::mutex mutex_;  // guards calls_
  std::condition_variable came_;
  std::vector<ForwardedCall> calls_;
};

class RpcForwardTest : public RpcServiceTest {
 protected:
  void SetUp() override {
    handler_.SetAnswer([this](const Operation&) {
      kv::Result reply;
      reply.code = refusal_;
      reply.group = raft::GroupId(3);
      reply.leader = "there:1";
      return reply;
    });
    RpcServerOptions options = TestOptions();
    options.forwarder = &forwarder_;
    options.forward_by_default = by_default_;
    Start(std::move(options));
    request_.set_key("k");
    request_.set_value("v");
    request_.mutable_id()->set_session(9);
    request_.set_forward(true);
  }

  // Without `forward` in the request; `metadata` may be null.
  grpc::Status PutWith(const char* metadata) {
    request_.set_forward(false);
    grpc::ClientContext context;
    SetPatience(&context);
    if (metadata != nullptr) context.AddMetadata("kv739-forward", metadata);
    return stub_->Put(&context, request_, &response_);
  }
  void ExpectForwarded(const char* metadata) {
    std::thread answerer([&] {
      const ForwardedCall call = forwarder_.Take();
      EXPECT_EQ(call.operation.value, "v");
      call.caller->Deliver(kv::Result());
    });
    EXPECT_TRUE(PutWith(metadata).ok());
    answerer.join();
  }

  bool by_default_ = false;
  kv::Code refusal_ = kv::Code::kNotLeader;
  FakeForwarder forwarder_;
  v1::PutRequest request_;
  v1::WriteResponse response_;
};

TEST_F(RpcForwardTest, WhatOthersHaveToAnswerIsForwardedWhole) {
  for (const kv::Code refusal :
       {kv::Code::kNotLeader, kv::Code::kWrongGroup, kv::Code::kUnavailable}) {
    refusal_ = refusal;
    handler_.Sync();
    std::thread answerer([&] {
      const ForwardedCall call = forwarder_.Take();
      EXPECT_EQ(kv::Label::Of(call.operation), label::kPut);
      EXPECT_EQ(call.operation.key, "k");
      EXPECT_EQ(call.operation.value, "v");
      EXPECT_EQ(call.operation.session, 9u);
      EXPECT_EQ(call.operation.group, raft::GroupId(3));
      EXPECT_GT(call.time_left, kPatience / 2);
      EXPECT_LE(call.time_left, kPatience + absl::Seconds(1));  // gRPC rounds
      kv::Result reply;
      reply.label = label::kPut;
      reply.version = 12;
      call.caller->Deliver(std::move(reply));
    });
    grpc::ClientContext context;
    SetPatience(&context);
    const grpc::Status status = stub_->Put(&context, request_, &response_);
    answerer.join();
    EXPECT_TRUE(status.ok()) << status.error_message();
    EXPECT_EQ(response_.version(), 12u);
  }
}

TEST_F(RpcForwardTest, OnlyACallForAKnownOtherLeaderSkipsTheHandler) {
  const auto group_of_forwarded_call = [this] {
    raft::GroupId group;
    std::thread answerer([&] {
      const ForwardedCall call = forwarder_.Take();
      group = call.operation.group;
      call.caller->Deliver(kv::Result());
    });
    EXPECT_TRUE(PutWith("true").ok());
    answerer.join();
    return group;
  };
  const raft::GroupId named_by_handler(3);
  handler_.SetLeader(raft::GroupId(0), raft::NodeId(2));
  request_.mutable_id()->set_session(uint64_t{3} << 40 | 9);
  EXPECT_EQ(group_of_forwarded_call(), named_by_handler) << "the key has moved";
  request_.mutable_id()->set_session(9);
  EXPECT_EQ(group_of_forwarded_call(), raft::GroupId(0));
  EXPECT_EQ(PutWith("false").error_code(), grpc::StatusCode::UNAVAILABLE);
  handler_.SetLeader(raft::GroupId(0), TestOptions().transport.self);
  EXPECT_EQ(group_of_forwarded_call(), named_by_handler);
}

TEST_F(RpcForwardTest, AReadAcrossGroupsStartsInOneThatThisServerLeads) {
  const auto map = std::make_shared<kv::ClusterMap>(*handler_.map());
  map->slots[map->SlotOf("here")] = raft::GroupId(1);
  handler_.SetMap(map);
  handler_.SetLeader(raft::GroupId(0), raft::NodeId(2));
  handler_.SetLeader(raft::GroupId(1), TestOptions().transport.self);
  std::string home;
  handler_.SetAnswer([&home](const Operation& operation) {
    home = operation.key;
    return kv::Failure(kv::Code::kNotLeader, "no longer");
  });
  v1::TxnRequest read;
  read.set_forward(true);
  for (const char* key : {"there", "here"}) {
    v1::ExecuteRequest* const get = read.add_then_operations();
    get->set_action(v1::ExecuteRequest::GET);
    get->set_key(key);
  }
  const auto home_of_read = [&] {
    std::thread answerer([&] {
      const ForwardedCall call = forwarder_.Take();
      EXPECT_EQ(call.operation.key, "there");
      call.caller->Deliver(kv::Failure(kv::Code::kOverloaded, "busy"));
    });
    grpc::ClientContext context;
    SetPatience(&context);
    v1::TxnResponse response;
    EXPECT_EQ(stub_->Txn(&context, read, &response).error_message(), "busy");
    answerer.join();
    handler_.Sync();
    return std::exchange(home, "");
  };
  EXPECT_EQ(home_of_read(), "here");
  read.set_reserve(1);
  EXPECT_EQ(home_of_read(), "") << "the first key chooses the reservation";
}

TEST_F(RpcForwardTest, ARefusalFromThereIsTheAnswer) {
  std::thread answerer([&] {
    kv::Result reply;
    reply.code = kv::Code::kNotLeader;
    reply.message = "from there";
    forwarder_.Take().caller->Deliver(std::move(reply));
  });
  grpc::ClientContext context;
  SetPatience(&context);
  const grpc::Status status = stub_->Put(&context, request_, &response_);
  answerer.join();
  EXPECT_EQ(status.error_message(), "from there") << "forwarded again";
  EXPECT_TRUE(forwarder_.idle());
}

TEST_F(RpcForwardTest, WhoDoesNotAskForItGetsARedirect) {
  const grpc::Status status = PutWith(nullptr);
  EXPECT_EQ(status.error_code(), grpc::StatusCode::UNAVAILABLE);
  EXPECT_THAT(status.error_message(), HasSubstr("kv739-forward: true"));
  EXPECT_TRUE(forwarder_.idle());
}

TEST_F(RpcForwardTest, MetadataTurnsItOn) {
  for (const char* yes : {"true", "True", "1"}) ExpectForwarded(yes);
  EXPECT_EQ(PutWith("maybe").error_code(), grpc::StatusCode::INVALID_ARGUMENT);
}

class RpcForwardByDefaultTest : public RpcForwardTest {
 protected:
  RpcForwardByDefaultTest() { by_default_ = true; }
};

TEST_F(RpcForwardByDefaultTest, UnlessMetadataTurnsItOff) {
  ExpectForwarded(nullptr);
  EXPECT_EQ(PutWith("false").error_code(), grpc::StatusCode::UNAVAILABLE);
  EXPECT_TRUE(forwarder_.idle());
}

TEST_F(RpcForwardTest, OtherRefusalsAreTheAnswer) {
  refusal_ = kv::Code::kOverloaded;
  handler_.Sync();
  grpc::ClientContext context;
  SetPatience(&context);
  EXPECT_EQ(stub_->Put(&context, request_, &response_).error_code(),
            grpc::StatusCode::RESOURCE_EXHAUSTED);
  EXPECT_TRUE(forwarder_.idle());
}

TEST_F(RpcForwardTest, IsToldThatTheCallerHasGone) {
  grpc::ClientContext context;
  std::thread caller([&] {
    EXPECT_EQ(stub_->Put(&context, request_, &response_).error_code(),
              grpc::StatusCode::CANCELLED);
  });
  const ForwardedCall call = forwarder_.Take();
  EXPECT_TRUE(call.caller->IsAwaited());
  EXPECT_EQ(call.time_left, absl::InfiniteDuration());
  context.TryCancel();
  caller.join();
  const absl::Time end = absl::Now() + kPatience;
  while (call.caller->IsAwaited() && absl::Now() < end) {
    absl::SleepFor(absl::Milliseconds(1));
  }
  EXPECT_FALSE(call.caller->IsAwaited());
  call.caller->Deliver(kv::Result());
}

}  // namespace
}  // namespace kv739::server
