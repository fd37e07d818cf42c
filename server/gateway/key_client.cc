#include "server/gateway/key_client.h"

#include <memory>
#include <utility>

#include "client/command/report/security_fields.h"

namespace kv739::gateway {
namespace {

// On this thread somebody says when a turn ends.
thread_local bool has_turns = false;

template <typename Answer>
using DoneOf = absl::AnyInvocable<void(const Answer&)>;

template <typename Answer>
Answer AnswerOf(int code) {
  Answer answer;
  answer.code = code;
  if (code < 0) answer.problem = kv739_last_error();
  return answer;
}

// What the library calls back; `context` is a DoneOf<...> on the heap.
void OnKey(void* context, int code, const kv739_result* result) {
  const std::unique_ptr<DoneOf<KeyAnswer>> done(
      static_cast<DoneOf<KeyAnswer>*>(context));
  KeyAnswer answer = AnswerOf<KeyAnswer>(code);
  answer.result = result;
  (*done)(answer);
}

void OnPage(void* context, int code, const kv739_scan_result* page) {
  const std::unique_ptr<DoneOf<PageAnswer>> done(
      static_cast<DoneOf<PageAnswer>*>(context));
  PageAnswer answer = AnswerOf<PageAnswer>(code);
  answer.page = page;
  (*done)(answer);
}

}  // namespace

int KeyClient::Open() {
  const std::lock_guard lock(mutex_);
  if (client_ != nullptr) return KV739_OK;
  kv739_options options = {};
  options.struct_size = sizeof options;
  options.timeout_ms = kTimeoutMs;
  options.max_pending = kMaxPending;
  options.connect_timeout_ms = -1;
  const kv739_security security = command::FieldsOf(security_);
  // The server tells of the others, whoever they are by now.
  return kv739_open_secure(server_.c_str(), &options, &security, &client_);
}

template <typename Answer, typename Call>
void KeyClient::Run(DoneOf<Answer> done, Call call) {
  if (!gate_.Enter()) {
    Answer answer;
    answer.code = KV739_E_CLOSED;
    answer.problem = "this server is stopping";
    return done(answer);
  }
  auto context = std::make_unique<DoneOf<Answer>>(std::move(done));
  int code = Open();
  if (code == KV739_OK) {
    if (has_turns && !held_.exchange(true)) kv739_client_hold(client_, 1);
    code = call(context.get());
  }
  gate_.Leave();
  if (code == KV739_OK) {
    static_cast<void>(context.release());  // the callback's
  } else {
    (*context)(AnswerOf<Answer>(code));
  }
}

void KeyClient::EndTurn() {
  has_turns = true;
  if (!held_.load() || !gate_.Enter()) return;
  held_.store(false);
  kv739_client_hold(client_, 0);
  gate_.Leave();
}

void KeyClient::Get(absl::string_view key, Done done) {
  Run<KeyAnswer>(std::move(done), [&](void* context) {
    return kv739_client_get_async(client_, key.data(), key.size(), 0, OnKey,
                                  context);
  });
}

void KeyClient::Put(absl::string_view key, absl::string_view value, Done done) {
  Run<KeyAnswer>(std::move(done), [&](void* context) {
    return kv739_client_put_async(client_, key.data(), key.size(), value.data(),
                                  value.size(), 0, OnKey, context);
  });
}

void KeyClient::Set(absl::string_view key, absl::string_view value, Done done) {
  Run<KeyAnswer>(std::move(done), [&](void* context) {
    return kv739_client_set_async(client_, key.data(), key.size(), value.data(),
                                  value.size(), 0, OnKey, context);
  });
}

void KeyClient::Delete(absl::string_view key, Done done) {
  Run<KeyAnswer>(std::move(done), [&](void* context) {
    return kv739_client_delete_async(client_, key.data(), key.size(), 0, OnKey,
                                     context);
  });
}

void KeyClient::Append(absl::string_view key, absl::string_view value,
                       Done done) {
  Run<KeyAnswer>(std::move(done), [&](void* context) {
    return kv739_client_append_async(client_, key.data(), key.size(),
                                     value.data(), value.size(), 0, OnKey,
                                     context);
  });
}

void KeyClient::Cas(absl::string_view key, uint64_t expected,
                    absl::string_view value, Done done) {
  Run<KeyAnswer>(std::move(done), [&](void* context) {
    return kv739_client_cas_async(client_, key.data(), key.size(), expected,
                                  value.data(), value.size(), 0, OnKey,
                                  context);
  });
}

void KeyClient::DeleteIf(absl::string_view key, uint64_t expected, Done done) {
  Run<KeyAnswer>(std::move(done), [&](void* context) {
    return kv739_client_delete_if_async(client_, key.data(), key.size(),
                                        expected, 0, OnKey, context);
  });
}

void KeyClient::Scan(absl::string_view prefix, size_t max_keys, int flags,
                     const kv739_scan_cursor& cursor, PageDone done) {
  Run<PageAnswer>(std::move(done), [&](void* context) {
    return kv739_client_scan_async(client_, prefix.data(), prefix.size(),
                                   max_keys, flags, &cursor, 0, OnPage,
                                   context);
  });
}

void KeyClient::Close() {
  gate_.Close();
  kv739_close(std::exchange(client_, nullptr));
}

}  // namespace kv739::gateway
