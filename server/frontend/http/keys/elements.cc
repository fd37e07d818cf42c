#include "server/frontend/http/keys/elements.h"

#include <memory>
#include <utility>

#include "kv/text/elements_json.h"
#include "kv/text/units.h"
#include "server/frontend/http/answer.h"
#include "server/frontend/http/keys/scan.h"

namespace kv739::http_frontend {
namespace {

void ReadElementPage(const KeyClient& client,
                     const std::shared_ptr<kv::ElementListing>& page,
                     http::Reply reply) {
  client.Execute(
      page->Next(),
      [client, page, reply = std::move(reply)](kv::Result& result) mutable {
        const kv::Result failure =
            kv::Failure(result.code, result.message, result.subcode);
        const absl::Status status = page->Add(std::move(result));
        if (status.ok()) {
          return page->done() ? reply(JsonAnswer(ElementsJson(*page)))
                              : ReadElementPage(client.Admitted(), page,
                                                std::move(reply));
        }
        if (!failure.ok()) return reply(Failure(failure));
        if (absl::IsNotFound(status)) return reply(NoSuchKey());
        reply(
            Failure(kv::Failure(absl::IsAborted(status) ? kv::Code::kUnavailable
                                                        : kv::Code::kInternal,
                                std::string(status.message()))));
      },
      KeyClient::Callback::kSlow);
}

}  // namespace

void GetElements(const KeyClient& client, const RouteRequest& request,
                 http::Reply reply) {
  auto key = request.DecodedTail();
  if (!key.ok()) return reply(BadRequest(key.status()));
  if (absl::Status status = kv::ValidateLongKey(*key); !status.ok()) {
    return reply(BadRequest(status));
  }
  uint64_t offset = 0;
  if (const std::string* digits = request.parameters.Find("offset");
      digits != nullptr && !ParseDigits(*digits, &offset)) {
    return reply(BadRequest(
        absl::InvalidArgumentError("offset must be a whole number from 0")));
  }
  ReadElementPage(client,
                  std::make_shared<kv::ElementListing>(
                      *std::move(key), offset,
                      request.parameters.Count("limit").value_or(kDefaultPage)),
                  std::move(reply));
}

}  // namespace kv739::http_frontend
