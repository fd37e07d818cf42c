// What comes on a connection of lib739kv: sound frames that say anything,
// damaged ones, and other bytes, cut anywhere. Each operation that is taken is
// answered once, and the server goes on.
#include <sys/epoll.h>
#include <sys/socket.h>

#include <algorithm>
#include <string>
#include <vector>

#include "client/link/frame_codec.h"
#include "kv/net/frame.h"
#include "kv/request/frames.h"
#include "server/frontend/native/client_connection.h"
#include "tests/fuzz/fuzz.h"

namespace kv739::fuzz {
namespace {

class Port : public server::ClientConnection::Owner {
 public:
  Port() {
    dispatcher_.Start([this](std::vector<server::Operation> operations) {
      operations_ = std::move(operations);
    });
  }

  server::Poller* poller() override { return &poller_; }
  uint64_t now_nanos() const override { return 1; }
  std::string Hello(const v1::ClientHello& /*client*/) const override {
    return "hello";
  }
  std::string Map(const server::Caller& /*caller*/) const override {
    return "map";
  }
  server::Dispatcher::Batch* batch() override { return &batch_; }
  void OnEnded(server::ClientConnection*, const absl::Status&) override {
    ended = true;
  }

  // Answers what has come.
  void Answer() {
    dispatcher_.Submit(&batch_);
    for (server::Operation& operation : std::exchange(operations_, {})) {
      kv::Result reply;
      reply.tag = operation.tag;
      reply.label = kv::Label::Of(operation);
      reply.value = operation.value;
      reply.read_floor = operation.at_least.value_or(0);
      if (operation.IsRange()) {
        reply.page = std::make_shared<kv::ScanPage>();
        reply.page->entries.push_back({.key = operation.scan->from});
        reply.page->method = kv::RangeMethod::kIndex;
        reply.page->served_slots = operation.scan->to;
      }
      operation.sink->Deliver(std::move(reply));
      operation.sink->Flush();
      ++answered;
    }
  }

  bool ended = false;
  size_t answered = 0;

 private:
  const server::Dispatcher* dispatcher() const override { return &dispatcher_; }

  server::Dispatcher dispatcher_{std::make_shared<server::Access>()};
  server::Dispatcher::Batch batch_;
  server::Poller poller_;  // its thread never runs
  std::vector<server::Operation> operations_;
};

void AddRangeOrSession(Input* in, kv::Request* request) {
  if (request->IsRange()) {
    request->scan->from = std::string(in->Bytes(20));
    request->scan->to = std::string(in->Bytes(20));
    request->scan->reverse = in->Bool();
    request->to_group = in->Bool();
    request->group = raft::GroupId(in->Number());
  } else if (request->action == kv::Action::kGet && in->Bool()) {
    request->stale = in->Bool();
    request->at_least = in->Number();
  }
}

std::string Batch(Input* in, uint64_t count) {
  std::string payload;
  kv::AppendVarint(&payload, count);
  for (; count > 0; --count) {
    const kv::Attempt attempt{.tag = in->Number()};
    kv::Request request;
    // Some of them are not for clients.
    request.action = kv::kActions[in->Below(kv::kActions.size())];
    if (request.IsPaged()) request.scan = std::make_shared<kv::ScanRequest>();
    AddRangeOrSession(in, &request);
    request.key = std::string(in->Bytes(20));
    request.SetPayload(in->Bytes(100));
    kv::AppendRequest(request, attempt, &payload);
  }
  return payload;
}

// Results that have come back, each in a sound frame.
size_t Results(int fd, FrameParser* parser) {
  size_t results = 0;
  while (true) {
    const auto frame = parser->Next();
    KV739_FUZZ_CHECK(frame.ok(), "the server sends no frame");
    if (frame->has_value()) {
      if ((*frame)->type != FrameType::kResults) continue;
      std::vector<kv::Result> answers;
      KV739_FUZZ_CHECK(client::DecodeAnswers((*frame)->payload, &answers),
                       "results that are none");
      results += answers.size();
      continue;
    }
    const auto room = parser->Room();
    const ssize_t n = recv(fd, room.data(), room.size(), MSG_DONTWAIT);
    if (n <= 0) return results;
    parser->Filled(static_cast<size_t>(n));
  }
}

}  // namespace

KV739_FUZZ_TARGET(client_frames, 4000) {
  Input in(bytes);
  std::string stream(kClientMagic);
  if (in.Below(8) != 0) stream += EncodeFrame({FrameType::kHello, 0, ""});
  size_t sent = 0;
  bool sound = in.Below(8) != 0;
  for (uint64_t i = in.Below(6); i > 0; --i) {
    const uint64_t count = in.Below(5);
    std::string frame =
        EncodeFrame({FrameType::kRequests, 0, Batch(&in, count)});
    if (in.Below(8) == 0) {
      const size_t at = in.Below(frame.size());
      frame[at] = static_cast<char>(frame[at] ^ (1 + in.Below(255)));
      sound = false;
    }
    if (sound) sent += count;
    stream += frame;
  }
  if (in.Bool()) stream += std::string(in.Bytes(200));

  int ends[2];
  KV739_FUZZ_CHECK(
      socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, ends) == 0,
      "no sockets");
  const Socket client(ends[0]);
  Port port;
  const auto connection = std::make_shared<server::ClientConnection>(
      &port, Stream(Socket(ends[1])), std::make_shared<server::RpcShared>(),
      server::StreamLimits());
  connection->Start();
  FrameParser parser(kMaxFramePayload);
  size_t results = 0;
  while (!stream.empty() && !port.ended) {
    const size_t n = std::min<size_t>(1 + in.Below(300), stream.size());
    (void)send(client.fd(), stream.data(), n, MSG_NOSIGNAL);
    stream.erase(0, n);
    connection->OnReady(EPOLLIN);
    port.Answer();
    results += Results(client.fd(), &parser);
  }
  KV739_FUZZ_CHECK(results >= port.answered || port.ended,
                   "an answer was lost");
  KV739_FUZZ_CHECK(port.ended || results >= sent, "an operation was lost");
  connection->End(absl::OkStatus());
}

}  // namespace kv739::fuzz
