#include "server/frontend/http/keys/range.h"

#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "kv/request/range.h"
#include "server/frontend/http/answer.h"
#include "server/frontend/http/keys/range_job.h"
#include "server/frontend/http/keys/range_query.h"
#include "server/frontend/http/keys/scan.h"

namespace kv739::gateway {
namespace {

absl::StatusOr<kv::Request> ParseRangeRead(const http::Request& request) {
  const auto parameters = Parameters::Parse(
      request.query, {"from", "to", "prefix", "limit", "cursor", "reverse",
                      "keys_only", "stale"});
  if (!parameters.ok()) return parameters.status();
  auto range = ParseRange(*parameters);
  if (!range.ok()) return range.status();
  const auto limit = parameters->Count("limit", kDefaultPage, kLargestPage);
  if (!limit.ok()) return limit.status();
  const auto keys_only = parameters->Flag("keys_only");
  if (!keys_only.ok()) return keys_only.status();
  const auto stale = parameters->Flag("stale");
  if (!stale.ok()) return stale.status();
  range->max_keys = static_cast<uint32_t>(*limit);
  range->keys_only = *keys_only;
  return kv::RangeRequest(*std::move(range), *stale);
}

http::Response AnswerRange(const kv::ScanPage& page, bool keys_only) {
  Json entries = Json::array();
  for (const kv::ScanPage::Entry& entry : page.entries) {
    entries.push_back(EntryJson(entry, keys_only));
  }
  Json json = {{"entries", std::move(entries)}};
  AddContinuation(page.more, page.next_from, &json);
  AddRangeMethod(page.method.value_or(kv::RangeMethod::kAllSlots), &json);
  return JsonAnswer(json);
}

absl::StatusOr<server::RangeTask> ParseRangeCount(
    const http::Request& request) {
  const auto parameters = Parameters::Parse(
      request.query, {"from", "to", "prefix", "cursor", "stale"});
  if (!parameters.ok()) return parameters.status();
  auto range = ParseRange(*parameters);
  if (!range.ok()) return range.status();
  const auto stale = parameters->Flag("stale");
  if (!stale.ok()) return stale.status();
  return server::RangeTask{kv::KeyWalk::Kind::kCount, *std::move(range),
                           *stale};
}

// An empty bound is more often an unset variable than the caller's intention.
absl::Status CheckDeletionIsBounded(const Parameters& parameters) {
  for (const char* name : {"prefix", "from", "to"}) {
    const std::string* const bound = parameters.Find(name);
    if (bound == nullptr || !bound->empty()) continue;
    return absl::InvalidArgumentError(absl::StrCat(
        "`", name, "` is empty; give it a value, or set `unbounded` to true"));
  }
  return server::CheckBoundsOfDeletion(BoundsOf(parameters));
}

absl::StatusOr<server::RangeTask> ParseRangeDeletion(
    const http::Request& request) {
  if (!request.body.empty()) {
    return absl::InvalidArgumentError(
        "this route does not accept a body; give the range in the URL");
  }
  const auto parameters = Parameters::Parse(
      request.query, {"from", "to", "prefix", "cursor", "unbounded"});
  if (!parameters.ok()) return parameters.status();
  // Not a flag: `unbounded=` with an unset variable must not count as true.
  const std::string* const unbounded = parameters->Find("unbounded");
  if (unbounded != nullptr && *unbounded != "true" && *unbounded != "false") {
    return absl::InvalidArgumentError("`unbounded` must be true or false");
  }
  if (parameters->Text("unbounded") != "true") {
    const absl::Status bounded = CheckDeletionIsBounded(*parameters);
    if (!bounded.ok()) return bounded;
  }
  auto range = ParseRange(*parameters);
  if (!range.ok()) return range.status();
  return server::RangeTask{kv::KeyWalk::Kind::kDelete, *std::move(range)};
}

http::Response StartRangeJob(const KeyClient& client,
                             absl::StatusOr<server::RangeTask> task) {
  if (!task.ok()) return BadRequest(task.status());
  http::Response response;
  response.producer = MakeRangeJob(client, *std::move(task));
  return response;
}

}  // namespace

void GetRange(const KeyClient& client, const http::Request& request,
              http::Reply reply) {
  auto read = ParseRangeRead(request);
  if (!read.ok()) return reply(BadRequest(read.status()));
  const bool keys_only = read->scan->keys_only;
  client.Execute(
      *std::move(read),
      [keys_only, reply = std::move(reply)](kv::Result& result) mutable {
        reply(result.ok() ? AnswerRange(*result.page, keys_only)
                          : Failure(result));
      },
      KeyClient::Callback::kSlow);
}

void CountRange(const KeyClient& client, const http::Request& request,
                http::Reply reply) {
  reply(StartRangeJob(client, ParseRangeCount(request)));
}

void DeleteRange(const KeyClient& client, const http::Request& request,
                 http::Reply reply) {
  reply(StartRangeJob(client, ParseRangeDeletion(request)));
}

}  // namespace kv739::gateway
