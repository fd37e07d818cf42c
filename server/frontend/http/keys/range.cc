#include "server/frontend/http/keys/range.h"

#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "kv/request/range.h"
#include "server/frontend/http/answer.h"
#include "server/frontend/http/keys/range_job.h"
#include "server/frontend/http/keys/range_query.h"
#include "server/frontend/http/keys/scan.h"

namespace kv739::http_frontend {
namespace {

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
    const Parameters& parameters) {
  auto range = ParseRange(parameters);
  if (!range.ok()) return range.status();
  return server::RangeTask{kv::KeyWalk::Kind::kCount, *std::move(range),
                           parameters.Flag("stale")};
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
    const RouteRequest& request) {
  if (!request.body.empty()) {
    return absl::InvalidArgumentError(
        "this route does not accept a body; give the range in the URL");
  }
  const Parameters& parameters = request.parameters;
  // Stricter than other flags: `unbounded=` with an unset variable must not
  // count as true.
  const std::string* const unbounded = parameters.Find("unbounded");
  if (unbounded != nullptr && *unbounded != "true" && *unbounded != "false") {
    return absl::InvalidArgumentError("`unbounded` must be true or false");
  }
  if (parameters.Text("unbounded") != "true") {
    const absl::Status bounded = CheckDeletionIsBounded(parameters);
    if (!bounded.ok()) return bounded;
  }
  auto range = ParseRange(parameters);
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

void GetRange(const KeyClient& client, const RouteRequest& request,
              http::Reply reply) {
  const Parameters& parameters = request.parameters;
  auto range = ParseRange(parameters);
  if (!range.ok()) return reply(BadRequest(range.status()));
  const bool keys_only = parameters.Flag("keys_only");
  range->keys_only = keys_only;
  range->max_keys =
      static_cast<uint32_t>(parameters.Count("limit").value_or(kDefaultPage));
  client.Execute(
      kv::RangeRequest(*std::move(range), parameters.Flag("stale")),
      [keys_only, reply = std::move(reply)](kv::Result& result) mutable {
        reply(result.ok() ? AnswerRange(*result.page, keys_only)
                          : Failure(result));
      },
      KeyClient::Callback::kSlow);
}

void CountRange(const KeyClient& client, const RouteRequest& request,
                http::Reply reply) {
  reply(StartRangeJob(client, ParseRangeCount(request.parameters)));
}

void DeleteRange(const KeyClient& client, const RouteRequest& request,
                 http::Reply reply) {
  reply(StartRangeJob(client, ParseRangeDeletion(request)));
}

}  // namespace kv739::http_frontend
