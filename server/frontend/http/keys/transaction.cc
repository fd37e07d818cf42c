#include "server/frontend/http/keys/transaction.h"

#include <utility>

#include "kv/text/transaction_json.h"
#include "server/frontend/http/answer.h"

namespace kv739::gateway {
namespace {

http::Response AnswerTransaction(const kv::Transaction& transaction,
                                 const kv::Result& result) {
  if (!result.ok()) return Failure(result);
  const auto outcome = kv::DecodeTransactionResult(result.value);
  if (!outcome.ok()) {
    return Failure(kv::Failure(kv::Code::kInternal,
                               std::string(outcome.status().message())));
  }
  return JsonAnswer(TransactionResultJson(transaction, *outcome));
}

}  // namespace

void RunTransaction(const KeyClient& client, kv::Transaction transaction,
                    http::Reply reply) {
  auto request = kv::TransactionRequest(transaction);
  if (!request.ok()) return reply(BadRequest(request.status()));
  client.Execute(
      *std::move(request),
      [transaction = std::move(transaction),
       reply = std::move(reply)](kv::Result& result) mutable {
        reply(AnswerTransaction(transaction, result));
      },
      KeyClient::Callback::kSlow);
}

}  // namespace kv739::gateway
