#include "server/frontend/http/key_client.h"

#include <memory>
#include <utility>

#include "client/api/on_behalf.h"
#include "server/http/exceptions.h"

namespace kv739::gateway {
namespace {

template <typename Answer>
using DoneOf = absl::AnyInvocable<void(const Answer&)>;

template <typename Answer>
Answer AnswerOf(int code) {
  Answer answer;
  answer.code = code;
  if (code < 0) answer.problem = kv739_last_error();
  return answer;
}

// What the library calls back; `context` is a DoneOf<...> on the heap. An
// exception must not reach the library; its request times out instead.
void OnKey(void* context, int code, const kv739_result* result) {
  const std::unique_ptr<DoneOf<KeyAnswer>> done(
      static_cast<DoneOf<KeyAnswer>*>(context));
  KeyAnswer answer = AnswerOf<KeyAnswer>(code);
  answer.result = result;
  http::RunCatching([&] { (*done)(answer); });
}

void OnPage(void* context, int code, const kv739_scan_result* page) {
  const std::unique_ptr<DoneOf<PageAnswer>> done(
      static_cast<DoneOf<PageAnswer>*>(context));
  PageAnswer answer = AnswerOf<PageAnswer>(code);
  answer.page = page;
  http::RunCatching([&] { (*done)(answer); });
}

}  // namespace

template <typename Answer, typename Call>
void KeyClient::Run(DoneOf<Answer> done, Call call) const {
  auto context = std::make_unique<DoneOf<Answer>>(std::move(done));
  const std::optional<int> code = shared_->Use([&](kv739_client* client) {
    const client::OnBehalf on_behalf(&asker_);
    return call(client, context.get());
  });
  if (!code) {
    (*context)({.code = KV739_E_CLOSED, .problem = "this server is stopping"});
  } else if (*code == KV739_OK) {
    static_cast<void>(context.release());  // the callback's
  } else {
    (*context)(AnswerOf<Answer>(*code));
  }
}

void KeyClient::Get(absl::string_view key, Done done) const {
  Run<KeyAnswer>(std::move(done), [&](kv739_client* client, void* context) {
    return kv739_client_get_async(client, key.data(), key.size(), 0, OnKey,
                                  context);
  });
}

void KeyClient::Put(absl::string_view key, absl::string_view value,
                    Done done) const {
  Run<KeyAnswer>(std::move(done), [&](kv739_client* client, void* context) {
    return kv739_client_put_async(client, key.data(), key.size(), value.data(),
                                  value.size(), 0, OnKey, context);
  });
}

void KeyClient::Set(absl::string_view key, absl::string_view value,
                    Done done) const {
  Run<KeyAnswer>(std::move(done), [&](kv739_client* client, void* context) {
    return kv739_client_set_async(client, key.data(), key.size(), value.data(),
                                  value.size(), 0, OnKey, context);
  });
}

void KeyClient::Delete(absl::string_view key, Done done) const {
  Run<KeyAnswer>(std::move(done), [&](kv739_client* client, void* context) {
    return kv739_client_delete_async(client, key.data(), key.size(), 0, OnKey,
                                     context);
  });
}

void KeyClient::Append(absl::string_view key, absl::string_view value,
                       Done done) const {
  Run<KeyAnswer>(std::move(done), [&](kv739_client* client, void* context) {
    return kv739_client_append_async(client, key.data(), key.size(),
                                     value.data(), value.size(), 0, OnKey,
                                     context);
  });
}

void KeyClient::Cas(absl::string_view key, uint64_t expected,
                    absl::string_view value, Done done) const {
  Run<KeyAnswer>(std::move(done), [&](kv739_client* client, void* context) {
    return kv739_client_cas_async(client, key.data(), key.size(), expected,
                                  value.data(), value.size(), 0, OnKey,
                                  context);
  });
}

void KeyClient::DeleteIf(absl::string_view key, uint64_t expected,
                         Done done) const {
  Run<KeyAnswer>(std::move(done), [&](kv739_client* client, void* context) {
    return kv739_client_delete_if_async(client, key.data(), key.size(),
                                        expected, 0, OnKey, context);
  });
}

void KeyClient::Scan(absl::string_view prefix, size_t max_keys, int flags,
                     const kv739_scan_cursor& cursor, PageDone done) const {
  Run<PageAnswer>(std::move(done), [&](kv739_client* client, void* context) {
    return kv739_client_scan_async(client, prefix.data(), prefix.size(),
                                   max_keys, flags, &cursor, 0, OnPage,
                                   context);
  });
}

}  // namespace kv739::gateway
