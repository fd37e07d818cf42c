#include "client/command/transfer/redis/connection.h"

#include <new>
#include <utility>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "kv/text/text.h"

namespace kv739::command::transfer::redis {
namespace {

// hiredis buffers a reply whole, and allocates an array when it sees its size.
constexpr size_t kMaxReplyBytes = size_t{32} << 20;
constexpr size_t kMaxReplyElements = size_t{1} << 19;  // fits any hash
constexpr int kMaxReplyDepth = 7;  // hiredis frees a reply recursively

constexpr char kPasswordAdvice[] =
    "; give the password in REDISCLI_AUTH or with --redis-password-file, and "
    "the user as redis://USER@HOST:PORT";

redisReader* NewBoundedReader() {
  redisReader* reader = redisReaderCreate();
  if (reader == nullptr) throw std::bad_alloc();
  static const redisReplyObjectFunctions kPlain = *reader->fn;
  static redisReplyObjectFunctions bounded = [] {
    redisReplyObjectFunctions functions = kPlain;
    // The type of the size depends on the version of hiredis.
    functions.createArray = [](const redisReadTask* task, auto size) -> void* {
      int depth = 0;
      for (const auto* above = task->parent; above; above = above->parent)
        ++depth;
      if (static_cast<size_t>(size) > kMaxReplyElements ||
          depth > kMaxReplyDepth)
        return nullptr;
      return kPlain.createArray(task, size);
    };
    return functions;
  }();
  reader->fn = &bounded;
  return reader;
}

std::string Printable(absl::string_view text) {
  return Escape(text.substr(0, 200));
}

}  // namespace

absl::string_view TextOf(const redisReply& reply) {
  if (reply.str == nullptr) return "";
  return {reply.str, reply.len};
}

absl::Span<redisReply* const> ElementsOf(const redisReply& reply) {
  return {reply.element, reply.elements};
}

bool IsError(const redisReply& reply, absl::string_view code) {
  return reply.type == REDIS_REPLY_ERROR &&
         absl::StartsWith(TextOf(reply), code);
}

absl::Status Unexpected(absl::string_view command, const redisReply& reply) {
  if (reply.type != REDIS_REPLY_ERROR) {
    return absl::FailedPreconditionError(absl::StrCat(
        "unexpected reply to ", command, "; is this a Redis server?"));
  }
  if (IsError(reply, "NOAUTH")) {
    return absl::PermissionDeniedError(
        absl::StrCat("the server requires authentication", kPasswordAdvice));
  }
  const std::string text =
      absl::StrCat(command, " failed: ", Printable(TextOf(reply)));
  if (IsError(reply, "MOVED") || IsError(reply, "ASK")) {
    return absl::FailedPreconditionError(
        text + "; import again when the cluster has finished moving slots");
  }
  for (const char* code : {"LOADING", "BUSY", "CLUSTERDOWN", "MASTERDOWN"}) {
    if (IsError(reply, code)) return absl::UnavailableError(text);
  }
  return absl::FailedPreconditionError(text);
}

absl::StatusOr<std::unique_ptr<Connection>> Connection::Open(
    const Endpoint& endpoint) {
  auto connection = std::make_unique<Connection>(endpoint.timeout);
  absl::Status status = connection->channel_.Connect(endpoint);
  if (!status.ok()) return status;
  status = connection->Prepare(endpoint);
  if (status.ok()) return connection;
  if (!absl::IsUnavailable(status)) return status;
  // A server hangs up without a word when it is not given the TLS it expects.
  return absl::UnavailableError(absl::StrCat(
      status.message(), endpoint.tls
                            ? "; does the server need --redis-cert?"
                            : "; if the server uses TLS, use rediss://"));
}

Connection::Connection(absl::Duration timeout)
    : timeout_(timeout), reader_(NewBoundedReader(), redisReaderFree) {}

void Connection::Queue(Command command) {
  std::vector<const char*> words;
  std::vector<size_t> sizes;
  for (const absl::string_view word : command) {
    words.push_back(word.data());
    sizes.push_back(word.size());
  }
  char* text = nullptr;
  const auto size = redisFormatCommandArgv(
      &text, static_cast<int>(words.size()), words.data(), sizes.data());
  if (size < 0) throw std::bad_alloc();
  queued_.append(text, static_cast<size_t>(size));
  redisFreeCommand(text);
}

absl::StatusOr<Reply> Connection::Receive() {
  channel_.SetTimeout(timeout_);
  if (!queued_.empty()) {
    const absl::Status status = channel_.Write(std::exchange(queued_, {}));
    if (!status.ok()) return status;
  }
  for (size_t received = 0; received <= kMaxReplyBytes;) {
    void* reply = nullptr;
    if (redisReaderGetReply(reader_.get(), &reply) != REDIS_OK) {
      if (reader_->err == REDIS_ERR_OOM) {  // see NewBoundedReader()
        return absl::FailedPreconditionError(
            absl::StrCat("a reply has more than ", kMaxReplyElements,
                         " elements, or is nested too deeply: delete stream "
                         "entries of that size, and check that "
                         "this is a Redis server"));
      }
      return absl::FailedPreconditionError(
          absl::StrCat("cannot parse the reply (", Printable(reader_->errstr),
                       "); is this a Redis server?"));
    }
    if (reply != nullptr) return Reply(static_cast<redisReply*>(reply));
    const absl::StatusOr<absl::string_view> bytes = channel_.Read();
    if (!bytes.ok()) return bytes.status();
    redisReaderFeed(reader_.get(), bytes->data(), bytes->size());
    received += bytes->size();
  }
  return absl::FailedPreconditionError(absl::StrCat(
      "a reply exceeds ", kMaxReplyBytes >> 20,
      " MiB: delete keys with names of that size, or import again if a value "
      "has just grown"));
}

absl::Status Connection::Authenticate(const Endpoint& endpoint) {
  if (endpoint.user.empty() && endpoint.password.empty()) {
    return absl::OkStatus();
  }
  const absl::StatusOr<Reply> reply =
      endpoint.user.empty() ? Call({"AUTH", endpoint.password})
                            : Call({"AUTH", endpoint.user, endpoint.password});
  if (!reply.ok()) return reply.status();
  if ((*reply)->type == REDIS_REPLY_STATUS) return absl::OkStatus();
  // The error for an unknown command quotes its arguments.
  const absl::string_view text = TextOf(**reply);
  return absl::PermissionDeniedError(
      absl::StrCat("authentication failed (",
                   Printable(text.substr(0, text.find_first_of("'`\""))), ")",
                   kPasswordAdvice));
}

absl::Status Connection::Prepare(const Endpoint& endpoint) {
  if (absl::Status status = Authenticate(endpoint); !status.ok()) return status;
  if (endpoint.database == 0) {
    // Any reply shows that the connection works; PING may be forbidden.
    const absl::StatusOr<Reply> reply = Call({"PING"});
    if (!reply.ok()) return reply.status();
    return IsError(**reply, "DENIED") ? Unexpected("PING", **reply)
                                      : absl::OkStatus();
  }
  const absl::StatusOr<Reply> reply =
      Call({"SELECT", absl::StrCat(endpoint.database)});
  if (!reply.ok()) return reply.status();
  return (*reply)->type == REDIS_REPLY_STATUS ? absl::OkStatus()
                                              : Unexpected("SELECT", **reply);
}

}  // namespace kv739::command::transfer::redis
