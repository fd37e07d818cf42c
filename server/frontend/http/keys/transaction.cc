#include "server/frontend/http/keys/transaction.h"

#include <utility>

#include "kv/text/transaction_json.h"
#include "server/frontend/http/answer.h"

namespace kv739::http_frontend {

void RunTransaction(const KeyClient& client, const kv::Transaction& transaction,
                    http::Reply reply) {
  auto request = kv::TransactionRequest(transaction);
  if (!request.ok()) return reply(BadRequest(request.status()));
  client.Execute(
      *request,
      [sent = *request, reply = std::move(reply)](kv::Result& result) mutable {
        if (!result.ok()) return reply(Failure(result));
        reply(JsonAnswer(TransactionResultJson(*sent.As<kv::Transaction>(),
                                               *result.transaction)));
      },
      KeyClient::Callback::kSlow);
}

}  // namespace kv739::http_frontend
