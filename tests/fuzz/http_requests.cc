// What comes on a connection of an HTTP client: sound requests, damaged ones,
// and other bytes, cut anywhere. Each sound request in front is answered, and
// the answers are the same however the bytes are cut; up to the first refusal,
// for which of several mistakes is seen first depends on it. Bodies come with a
// length or in chunks, with extensions and trailers. Nothing may throw.
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <string>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "server/http/connection.h"
#include "tests/fuzz/fuzz.h"

namespace kv739::fuzz {
namespace {

// Runs everything in the caller's thread.
class InlineWorker : public http::Worker {
 public:
  explicit InlineWorker(server::Poller* poller) : poller_(poller) {}
  void Post(absl::AnyInvocable<void()> task) override {
    poller_->Post(std::move(task));
  }
  void After(absl::Duration, absl::AnyInvocable<void()>) override {}

 private:
  server::Poller* const poller_;
};

http::Limits SmallLimits() {
  http::Limits limits;
  limits.head_bytes = 300;
  limits.body_bytes = 100;
  // Time plays no part here.
  limits.head_time = limits.request_time = limits.answer_time =
      limits.send_time = limits.idle_time = absl::Hours(1);
  return limits;
}

const http::Router& Routes() {
  static const auto* const routes = [] {
    auto* router = new http::Router;
    const auto echo = [](const http::Request& request, http::Reply reply) {
      http::Response response;
      response.body = absl::StrCat("<", request.query, "|", request.body, ">");
      reply(std::move(response));
    };
    router->Add("GET", "/echo", echo);
    router->Add("PUT", "/echo", echo);
    return router;
  }();
  return *routes;
}

// Sends `bytes` in pieces and returns all that is answered.
template <typename Piece>
std::string Exchange(absl::string_view bytes, Piece piece) {
  int ends[2];
  KV739_FUZZ_CHECK(
      socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, ends) == 0,
      "no sockets");
  const http::Limits limits = SmallLimits();
  const server::Access access;
  const http::Pools pools(limits, &access);
  server::Poller poller;
  const auto worker = std::make_shared<InlineWorker>(&poller);
  bool closed = false;
  const auto connection = http::Connection::Make(
      Socket(ends[0]),
      {&poller, worker, &Routes(), &limits, &pools,
       std::make_shared<http::MemoryBudget>(limits.request_memory),
       std::make_shared<http::MemoryBudget>(limits.response_memory)});
  connection->Start([&](http::Connection*) { closed = true; });
  std::string answers;
  const auto settle = [&] {
    while (poller.Turn(0)) {
    }
    char buffer[4096];
    for (ssize_t n; (n = read(ends[1], buffer, sizeof buffer)) > 0;) {
      answers.append(buffer, static_cast<size_t>(n));
    }
  };
  settle();
  while (!bytes.empty() && !closed) {
    const size_t n = std::min<size_t>(1 + piece(), bytes.size());
    const ssize_t sent = send(ends[1], bytes.data(), n, MSG_NOSIGNAL);
    if (sent <= 0) break;
    bytes.remove_prefix(static_cast<size_t>(sent));
    settle();
  }
  // Only an exception closes a connection without a last response.
  KV739_FUZZ_CHECK(!closed || absl::StrContains(answers, "Connection: close") ||
                       absl::StrContains(answers, "HTTP/1.0 "),
                   "closed without a response");
  shutdown(ends[1], SHUT_WR);
  settle();
  KV739_FUZZ_CHECK(closed, "still open after the client's end");
  close(ends[1]);
  // Responses differ in their dates.
  constexpr absl::string_view kDate = "\r\nDate: ";
  constexpr size_t kDateLength = sizeof "Sun, 06 Nov 1994 08:49:37 GMT" - 1;
  for (size_t at = 0;
       (at = answers.find(kDate.data(), at)) != std::string::npos; ++at) {
    if (at + kDate.size() + kDateLength <= answers.size() &&
        answers.compare(at + kDate.size() + kDateLength - 3, 3, "GMT") == 0) {
      answers.erase(at + kDate.size(), kDateLength);
    }
  }
  return answers;
}

// Usually short. Otherwise it is too long for any limit, at times also for the
// 16 bits in which Beast keeps a length, and `valid` is cleared.
std::string Padding(Input* in, bool* valid) {
  const uint64_t kind = in->Below(16);
  if (kind < 14) return std::string(1 + kind, 'p');
  *valid = false;
  return std::string(kind == 14 ? 200 + in->Byte() : 70'000, 'p');
}

// A few chunks, the last chunk and a trailer.
std::string Chunked(Input* in, absl::string_view body, bool* valid) {
  const auto extension = [&]() -> std::string {
    const uint64_t kind = in->Below(4);
    if (kind < 2) return "";
    const char* const quote = kind == 2 ? "" : "\"";
    return absl::StrCat(";e=", quote, Padding(in, valid), quote);
  };
  std::string text;
  for (uint64_t left = in->Below(5); !body.empty(); --left) {
    const size_t size = left == 0 ? body.size() : 1 + in->Below(body.size());
    absl::StrAppend(&text, absl::Hex(size), extension(), "\r\n",
                    body.substr(0, size), "\r\n");
    body.remove_prefix(size);
  }
  absl::StrAppend(&text, "0", extension(), "\r\n");
  for (uint64_t i = in->Below(3); i > 0; --i) {
    absl::StrAppend(&text, "Note: ", Padding(in, valid), "\r\n");
  }
  return text + "\r\n";
}

absl::string_view BeforeRefusal(absl::string_view answers) {
  return answers.substr(
      0, std::min(answers.find("HTTP/1.1 4"), answers.find("HTTP/1.0 4")));
}

// One that says 200, with its body.
bool TakeAnswer(absl::string_view* answers) {
  constexpr absl::string_view kLength = "Content-Length: ";
  if (!absl::StartsWith(*answers, "HTTP/1.1 200 OK\r\n")) return false;
  answers->remove_prefix(answers->find(kLength) + kLength.size());
  size_t length = 0;
  KV739_FUZZ_CHECK(
      absl::SimpleAtoi(answers->substr(0, answers->find('\r')), &length),
      "an answer without a length");
  answers->remove_prefix(answers->find("\r\n\r\n") + 4);
  KV739_FUZZ_CHECK(answers->size() >= length, "half an answer");
  answers->remove_prefix(length);
  return true;
}

}  // namespace

KV739_FUZZ_TARGET(http_requests, 4000) {
  Input in(bytes);
  std::string stream;
  size_t sound = 0;
  bool damaged = false;
  for (uint64_t i = in.Below(6); i > 0; --i) {
    const bool put = in.Bool();
    std::string request = absl::StrCat(put ? "PUT" : "GET", " /echo?", i,
                                       " HTTP/1.1\r\nHost: x\r\n");
    const absl::string_view body = put ? in.Bytes(100) : "";
    bool valid = true;
    if (put && in.Bool()) {
      absl::StrAppend(&request, "Transfer-Encoding: chunked\r\n\r\n",
                      Chunked(&in, body, &valid));
    } else {
      absl::StrAppend(&request, "Content-Length: ", body.size(), "\r\n\r\n",
                      body);
    }
    if (in.Below(4) == 0) {
      Damage(&in, &request);
      damaged = true;
    }
    damaged = damaged || !valid;
    if (!damaged) ++sound;
    stream += request;
  }
  if (in.Bool()) absl::StrAppend(&stream, in.Bytes(400));
  const std::string whole = Exchange(stream, [] { return size_t{1} << 20; });
  // Byte by byte when the input has run out, but not through long padding.
  const std::string cut = Exchange(stream, [&, pieces = 0]() mutable {
    return ++pieces > 2000 ? size_t{1} << 20 : in.Below(64);
  });
  KV739_FUZZ_CHECK(BeforeRefusal(whole) == BeforeRefusal(cut),
                   "other answers when cut");
  size_t answered = 0;
  for (absl::string_view rest = whole; TakeAnswer(&rest);) ++answered;
  KV739_FUZZ_CHECK(answered >= sound, "a sound request was not answered");
}

}  // namespace kv739::fuzz
