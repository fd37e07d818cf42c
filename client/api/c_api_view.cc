// The views of lib739kv.h.
#include <memory>

#include "client/api/errors.h"
#include "client/api/handle.h"
#include "client/api/requests.h"
#include "client/runtime/background.h"
#include "client/runtime/now.h"
#include "kv/request/view.h"

namespace kv739::client {
namespace {

// Until the client is closed. Even after a failure, replicas may have the view.
void RenewView(Client* client, kv::ViewHold hold, Instant last) {
  const Instant period = static_cast<Instant>(hold.ttl_ms) * kMillisecond / 3;
  Timer().Start(client, last + period, [=] {
    const Instant sent = client->Time();
    SendInBackground(
        client, kv::ViewRequest(hold), sent + period,
        [=](Operation& /*any*/) { RenewView(client, hold, sent); });
  });
}

}  // namespace

void CloseView(Client* client) {
  constexpr int kCloseViewMs = 1000;
  if (Client::InCallback()) return;
  Guarded([client] {
    RunSync(client, kv::ViewRequest({client->view()}), kCloseViewMs);
    return KV739_OK;
  });
}

}  // namespace kv739::client

using namespace kv739::client;  // NOLINT: the names of this file

extern "C" {

int kv739_client_view_open(kv739_client* client, int64_t ttl_ms, int timeout_ms,
                           kv739_client** view) {
  return Guarded([&] {
    if (view == nullptr) return Fail(KV739_E_INVALID, "`view` is NULL");
    *view = nullptr;
    kv739::kv::ViewHold hold{.ttl_ms = ttl_ms == 0
                                           ? kv739::kv::kDefaultViewTtl
                                           : static_cast<uint64_t>(ttl_ms)};
    kv739::kv::Result opened;
    int code = Execute(client, ViewRequest(hold), timeout_ms, &opened);
    hold.token = opened.version;
    if (code == KV739_OK)
      code = kv739_client_view_attach(client, hold.token, view);
    if (code != KV739_OK) return code;
    (*view)->holds_view = true;
    RenewView((*view)->client.get(), hold, Now());
    return KV739_OK;
  });
}

int kv739_client_view_attach(kv739_client* client, uint64_t token,
                             kv739_client** view) {
  return Guarded([&] {
    if (view != nullptr) *view = nullptr;
    std::shared_ptr<Client> own;
    if (const int code = Enter(client, 0, false, &own)) return code;
    if (view == nullptr || token == 0)
      return Fail(KV739_E_INVALID, "`view` is NULL, or the token is 0");
    *view = new kv739_client{own->ForView(token)};
    return KV739_OK;
  });
}

uint64_t kv739_client_view_token(const kv739_client* view) {
  return view == nullptr ? 0 : view->client->view();
}

}  // extern "C"
