// The documented limits of all three protocols, at real servers: what a request
// at or beyond a limit costs in peak memory and CPU time.
#include <grpcpp/generic/generic_stub.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <cstdio>
#include <fstream>
#include <functional>
#include <string>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "absl/synchronization/notification.h"
#include "kv/base/coding.h"
#include "kv/net/frame.h"
#include "kv/net/socket.h"
#include "kv/request/frames.h"
#include "tests/integration/cluster/cluster_test.h"
#include "tests/support/process/tcp.h"

namespace kv739::test {
namespace {

using ::testing::HasSubstr;
using ::testing::StartsWith;

struct Cost {
  int64_t mib = 0;  // of peak resident memory
  double cpu_seconds = 0;
};

Cost CostSoFar(int64_t pid) {
  Cost cost;
  std::string word;
  std::ifstream status(absl::StrCat("/proc/", pid, "/status"));
  while (status >> word && word != "VmHWM:") {
  }
  EXPECT_TRUE(status >> cost.mib) << "server " << pid << " has ended";
  cost.mib /= 1024;
  std::ifstream stat(absl::StrCat("/proc/", pid, "/stat"));
  constexpr int kFieldsBeforeUserTime = 13;
  for (int i = 0; i < kFieldsBeforeUserTime; ++i) stat >> word;
  double user = 0;
  double system = 0;
  stat >> user >> system;
  cost.cpu_seconds =
      (user + system) / static_cast<double>(sysconf(_SC_CLK_TCK));
  return cost;
}

std::string Times(size_t count, absl::string_view text) {
  std::string all;
  all.reserve(count * text.size());
  for (size_t i = 0; i < count; ++i) absl::StrAppend(&all, text);
  return all;
}

std::string HttpRequest(absl::string_view line, absl::string_view body = "",
                        absl::string_view headers = "") {
  return absl::StrCat(line, " HTTP/1.1\r\nHost: localhost\r\n", headers,
                      "Content-Length: ", body.size(), "\r\n\r\n", body);
}

std::string BatchRequest(size_t count, absl::string_view operation) {
  return HttpRequest(
      "POST /v1/batch",
      absl::StrCat(R"({"operations":[)",
                   Times(count - 1, absl::StrCat(operation, ",")), operation,
                   "]}"),
      "Accept-Encoding: gzip\r\n");
}

// A client that takes little into its socket, so that what it does not read
// stays in the server.
class SlowReader {
 public:
  explicit SlowReader(uint16_t port)
      : socket_(::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0)) {
    const int small = 4096;
    setsockopt(socket_.fd(), SOL_SOCKET, SO_RCVBUF, &small, sizeof small);
    const timeval patience = absl::ToTimeval(kPatience);
    for (const int option : {SO_RCVTIMEO, SO_SNDTIMEO}) {
      setsockopt(socket_.fd(), SOL_SOCKET, option, &patience, sizeof patience);
    }
    const auto to =
        ResolveHostPort(absl::StrCat("127.0.0.1:", port), true).value().front();
    EXPECT_EQ(connect(socket_.fd(),
                      reinterpret_cast<const sockaddr*>(&to.storage), to.size),
              0);
  }

  // With MSG_DONTWAIT: as much as the socket takes.
  void Send(absl::string_view bytes, int flags = 0) {
    EXPECT_GT(
        send(socket_.fd(), bytes.data(), bytes.size(), flags | MSG_NOSIGNAL),
        0);
  }
  std::string Read(size_t size) {
    std::string bytes(size, '\0');
    EXPECT_EQ(recv(socket_.fd(), bytes.data(), size, MSG_WAITALL),
              static_cast<ssize_t>(size));
    return bytes;
  }

 private:
  Socket socket_;
};

class LimitsTest : public ClusterTest {
 protected:
  void SetUp() override {
    ASSERT_NO_FATAL_FAILURE(StartCluster(3));
    leader_ = cluster().WaitForLeader(cluster().only_group());
    ASSERT_GE(leader_, 0);
    for (int i = 0; i < cluster().size(); ++i) {
      pids_.push_back(cluster().Status(i).value().pid());
    }
    ASSERT_THAT(Http(HttpRequest("PUT /v1/kv/large",
                                 std::string(KV739_MAX_VALUE, 'x'))),
                StartsWith("HTTP/1.1 201 "));
  }

  // No server may spend more on `work`, and all must survive it.
  void ExpectAtMost(Cost cap, const std::string& what,
                    const std::function<void()>& work) {
    SCOPED_TRACE(what);
    std::vector<Cost> before;
    for (const int64_t pid : pids_) {
      // Resets the peak to the current size.
      std::ofstream(absl::StrCat("/proc/", pid, "/clear_refs")) << "5";
      before.push_back(CostSoFar(pid));
    }
    work();
    EXPECT_THAT(Http(HttpRequest("GET /livez")), StartsWith("HTTP/1.1 200 "));
    Cost most;
    for (size_t i = 0; i < pids_.size(); ++i) {
      const Cost after = CostSoFar(pids_[i]);
      most.mib = std::max(most.mib, after.mib - before[i].mib);
      most.cpu_seconds =
          std::max(most.cpu_seconds, after.cpu_seconds - before[i].cpu_seconds);
    }
    std::printf("%4ld MiB %5.2f s  %s\n", most.mib, most.cpu_seconds,
                what.c_str());
    EXPECT_LE(most.mib, cap.mib);
    EXPECT_LE(most.cpu_seconds, cap.cpu_seconds);
  }

  uint16_t http_port() { return cluster().http_port(leader_); }
  std::string Http(const std::string& request) {
    return Exchange(http_port(), request, kPatience).value_or("");
  }

  SlowReader FrameClient() {
    SlowReader client(cluster().port(leader_));
    client.Send(
        absl::StrCat(kClientMagic, EncodeFrame({FrameType::kHello, 0, ""})));
    return client;
  }
  // Stale ones, which are served even if the leader has changed.
  static std::string GetsFrame(uint64_t count, absl::string_view key) {
    std::string payload;
    kv::AppendVarint(&payload, count);
    for (uint64_t tag = 0; tag < count; ++tag) {
      kv::AppendRequest({{.key = std::string(key)}, /*stale=*/true},
                        {.tag = tag}, &payload);
    }
    return EncodeFrame({FrameType::kRequests, 0, payload});
  }

  grpc::Status Grpc(const std::string& method, const std::string& message,
                    grpc_compression_algorithm compression) {
    const grpc::Slice slice(message);
    grpc::ByteBuffer request(&slice, 1);
    grpc::ByteBuffer response;
    grpc::ClientContext context;
    SetDeadline(context, kPatience);
    context.set_compression_algorithm(compression);
    grpc::Status result;
    absl::Notification done;
    grpc::GenericStub(cluster().channel(leader_))
        .UnaryCall(&context, method, grpc::StubOptions(), &request, &response,
                   [&](grpc::Status status) {
                     result = std::move(status);
                     done.Notify();
                   });
    done.WaitForNotification();
    return result;
  }

  int leader_ = -1;
  std::vector<int64_t> pids_;
};

TEST_F(LimitsTest, OneHttpRequestIsRejectedCheaply) {
  const std::string chunked =
      "PUT /v1/kv/a HTTP/1.1\r\nHost: localhost\r\n"
      "Transfer-Encoding: chunked\r\n\r\n";
  const std::string much(48 << 20, 'x');
  std::string wide = "{";
  for (int i = 0; i < 90'000; ++i) absl::StrAppend(&wide, "\"", i, "\":0,");
  wide.back() = '}';
  const struct {
    const char* what;
    std::string request;
    int status;
  } cases[] = {
      {"key", HttpRequest("GET /v1/kv/" + std::string(257, 'k')), 400},
      {"value",
       HttpRequest("PUT /v1/kv/a", std::string(KV739_MAX_VALUE + 1, 'x')), 413},
      {"body", HttpRequest("PUT /v1/kv/a", much), 413},
      {"request line", HttpRequest("GET /" + much), 431},
      {"header fields", HttpRequest("GET /livez", "", Times(3000, "a:\r\n")),
       431},
      {"chunk line", absl::StrCat(chunked, "1;a=", much), 431},
      {"chunk padding",
       chunked + Times(4000, "1;" + std::string(8000, 'a') + "\r\nx\r\n"), 413},
      {"trailer", absl::StrCat(chunked, "0\r\na: ", much, "\r\n\r\n"), 431},
      {"JSON depth", HttpRequest("POST /v1/batch", std::string(1 << 20, '[')),
       400},
      {"JSON fields", HttpRequest("POST /v1/batch", wide), 400},
      {"JSON values", BatchRequest(300'000, "{}"), 400},
      {"batch size", BatchRequest(1001, R"({"op":"get","key":"large"})"), 400},
      {"page size", HttpRequest("GET /v1/scan?limit=1001"), 400},
  };
  for (const auto& one : cases) {
    ExpectAtMost({24, 1}, one.what, [&] {
      const auto ask = [&](uint16_t port) {
        return Exchange(port, one.request, kPatience).value_or("");
      };
      EXPECT_THAT(ask(http_port()),
                  StartsWith(absl::StrCat("HTTP/1.1 ", one.status)));
      EXPECT_THAT(ask(cluster().metrics_port(leader_)),
                  StartsWith("HTTP/1.1 4"));
    });
  }
}

TEST_F(LimitsTest, ABatchOfLargeGetsIsBounded) {
  ExpectAtMost({150, 4}, "batch of large gets", [&] {
    const std::string response =
        Http(BatchRequest(1000, R"({"op":"get","key":"large"})"));
    std::string rest = response;
    EXPECT_EQ(absl::StrReplaceAll({{R"("code":"ok")", ""}}, &rest), 8);
    EXPECT_EQ(absl::StrReplaceAll({{"answer_too_long", ""}}, &rest), 992);
  });
}

TEST_F(LimitsTest, AnHttpConnectionKeepsOneResponseAtMost) {
  ExpectAtMost({32, 2}, "pipelined requests that are not read", [&] {
    SlowReader client(http_port());
    client.Send(Times(500, HttpRequest("GET /v1/kv/large")));
    EXPECT_EQ(client.Read(12), "HTTP/1.1 200");
  });
  ExpectAtMost({48, 4}, "idle connections after large responses", [&] {
    std::vector<SlowReader> clients;
    for (int i = 0; i < 120; ++i) {
      clients.emplace_back(http_port()).Send(HttpRequest("GET /v1/kv/large"));
      clients.back().Read(KV739_MAX_VALUE);
    }
  });
}

TEST_F(LimitsTest, UnreadHttpResponsesAreBounded) {
  ExpectAtMost({160, 20}, "responses that are not read", [&] {
    std::vector<SlowReader> clients;
    for (int i = 0; i < 24; ++i) {
      clients.emplace_back(http_port())
          .Send(BatchRequest(8, R"({"op":"get","key":"large"})"));
      EXPECT_EQ(clients.back().Read(12), "HTTP/1.1 200");
    }
  });
}

TEST_F(LimitsTest, UnfinishedHttpBodiesAreBounded) {
  std::string request = HttpRequest("PUT /v1/kv/a", std::string(1 << 20, 'x'));
  request.pop_back();
  ExpectAtMost({128, 4}, "unfinished bodies", [&] {
    std::vector<SlowReader> clients;
    for (int i = 0; i < 240; ++i) {
      clients.emplace_back(http_port()).Send(request, MSG_DONTWAIT);
    }
    EXPECT_THAT(Http(HttpRequest("PUT /v1/kv/small", "x")),
                StartsWith("HTTP/1.1 201 "));
  });
}

TEST_F(LimitsTest, FramesAreBounded) {
  ExpectAtMost({24, 2}, "requests for the map that are not read", [&] {
    // Much more than the sockets hold, so most have been read on return.
    FrameClient().Send(
        Times(1'000'000, EncodeFrame({FrameType::kAskMap, 0, ""})));
  });
  ExpectAtMost({24, 1}, "operations in a frame", [&] {
    EXPECT_THAT(Exchange(cluster().port(leader_),
                         absl::StrCat(kClientMagic,
                                      EncodeFrame({FrameType::kHello, 0, ""}),
                                      GetsFrame(65'537, "large")))
                    .value_or(""),
                HasSubstr("the limit is 65536"));
  });
  ExpectAtMost({360, 10}, "frames that never end", [&] {
    std::string frame =
        EncodeFrame({FrameType::kRequests, 0, std::string(16 << 20, 'x')});
    frame.pop_back();
    std::vector<SlowReader> clients;
    for (int i = 0; i < 40; ++i)
      clients.emplace_back(FrameClient()).Send(frame);
  });
  ExpectAtMost({300, 10}, "results that are not read", [&] {
    std::vector<SlowReader> clients;
    for (int i = 0; i < 8; ++i) {
      clients.push_back(FrameClient());
      clients.back().Send(GetsFrame(i == 0 ? 500 : 80, "large"));
      clients.back().Read(4096);  // more than the hello
    }
    // Reads are served in order.
    SlowReader last = FrameClient();
    last.Send(GetsFrame(1, "large"));
    last.Read(KV739_MAX_VALUE);
  });
}

TEST_F(LimitsTest, OldValuesOfFailedComparisonsAreBounded) {
  v1::CompareAndSwapRequest swap;
  swap.set_key("large");
  swap.set_expected_version(1);
  const auto stub = cluster().KeyValueStub(leader_);
  const uint64_t term = cluster().Status(leader_).value().replicas(0).term();
  int unknown = 0;
  ExpectAtMost({250, 10}, "failed comparisons in one message", [&] {
    v1::OperationBatch batch;
    for (int i = 0; i < 600; ++i)
      *batch.add_operations()->mutable_compare_and_swap() = swap;
    grpc::ClientContext context;
    SetDeadline(context, kPatience);
    const auto stream = stub->Stream(&context);
    ASSERT_TRUE(stream->Write(batch));
    int results = 0;
    for (v1::ResultBatch some; results < 600 && stream->Read(&some);)
      results += some.results_size();
    EXPECT_EQ(results, 600);
  });
  ExpectAtMost({450, 10}, "failed comparisons as unary calls", [&] {
    struct Call {
      grpc::ClientContext context;
      v1::WriteResponse response;
      grpc::Status status;
    };
    std::vector<Call> calls(800);
    grpc::CompletionQueue queue;
    for (Call& call : calls) {
      SetDeadline(call.context, kPatience);
      stub->AsyncCompareAndSwap(&call.context, swap, &queue)
          ->Finish(&call.response, &call.status, &call);
    }
    for (size_t i = 0; i < calls.size(); ++i) {
      void* tag = nullptr;
      bool ok = false;
      ASSERT_TRUE(queue.Next(&tag, &ok));
      auto* const call = static_cast<Call*>(tag);
      delete call->response.release_old_value();
      EXPECT_THAT(call->status.error_code(),
                  ::testing::AnyOf(grpc::OK, grpc::RESOURCE_EXHAUSTED,
                                   grpc::UNAVAILABLE, grpc::UNKNOWN));
      if (call->status.error_code() == grpc::UNKNOWN) ++unknown;
    }
  });
  if (unknown == 0) return;
  const int leader = cluster().WaitForLeader(cluster().only_group());
  ASSERT_GE(leader, 0);
  EXPECT_GT(cluster().Status(leader).value().replicas(0).term(), term)
      << unknown << " writes have an unknown outcome without an election";
}

TEST_F(LimitsTest, GrpcMessagesAreBounded) {
  constexpr char kPut[] = "/kv739.v1.KeyValue/Put";
  constexpr char kStream[] = "/kv739.v1.KeyValue/Stream";
  const auto put_of = [](size_t bytes) {
    v1::PutRequest put;
    put.set_key("a");
    put.set_forward(true);
    put.mutable_value()->assign(bytes, 'x');
    return put.SerializeAsString();
  };
  for (const auto compression : {GRPC_COMPRESS_GZIP, GRPC_COMPRESS_DEFLATE}) {
    const grpc::Status status =
        Grpc(kPut, put_of(KV739_MAX_VALUE), compression);
    EXPECT_TRUE(status.ok()) << status.error_message();
  }
  ExpectAtMost({64, 2}, "message size", [&] {
    EXPECT_EQ(Grpc(kPut, put_of(18 << 20), GRPC_COMPRESS_NONE).error_code(),
              grpc::StatusCode::RESOURCE_EXHAUSTED);
  });
  ExpectAtMost({96, 2}, "decompressed size", [&] {
    EXPECT_EQ(Grpc(kPut, put_of(200 << 20), GRPC_COMPRESS_GZIP).error_code(),
              grpc::StatusCode::RESOURCE_EXHAUSTED);
  });
  ExpectAtMost({64, 2}, "empty operations", [&] {
    EXPECT_THAT(Grpc(kStream, Times(8 << 20, absl::string_view("\x0a\0", 2)),
                     GRPC_COMPRESS_NONE)
                    .error_message(),
                HasSubstr("more than 1048576 fields"));
  });
  const std::string unknown_fields = Times(8 << 20, "\x78\x01");
  for (const char* method :
       {kPut, "/grpc.health.v1.Health/Watch",
        "/grpc.reflection.v1alpha.ServerReflection/ServerReflectionInfo"}) {
    ExpectAtMost({64, 2}, absl::StrCat("unknown fields: ", method), [&] {
      EXPECT_FALSE(Grpc(method, unknown_fields, GRPC_COMPRESS_NONE).ok());
    });
  }
}

}  // namespace
}  // namespace kv739::test
