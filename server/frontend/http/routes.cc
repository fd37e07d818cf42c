#include "server/frontend/http/routes.h"

#include <functional>
#include <string>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "kv/request/view.h"
#include "kv/text/operation_json.h"
#include "kv/text/transaction_json.h"
#include "server/frontend/http/admin/namespaces.h"
#include "server/frontend/http/admin/whoami.h"
#include "server/frontend/http/answer.h"
#include "server/frontend/http/assets.h"
#include "server/frontend/http/keys/actions.h"
#include "server/frontend/http/keys/batch.h"
#include "server/frontend/http/keys/batch_run.h"
#include "server/frontend/http/keys/elements.h"
#include "server/frontend/http/keys/folders.h"
#include "server/frontend/http/keys/keys.h"
#include "server/frontend/http/keys/range.h"
#include "server/frontend/http/keys/scan.h"
#include "server/frontend/http/keys/transaction.h"
#include "server/frontend/http/openapi.h"
#include "server/frontend/http/watch/watch.h"

namespace kv739::http_frontend {
namespace {

using Access = Guard::Access;
using Query = Route::Query;
using Report = ClusterState::Report;
using Type = Parameter::Type;

constexpr Parameter InPath(const char* name, const char* description,
                           Type type = Type::kText) {
  return {.name = name,
          .description = description,
          .type = type,
          .in = Parameter::In::kPath,
          .required = true};
}
constexpr Parameter InHeader(const char* name, const char* description) {
  return {
      .name = name, .description = description, .in = Parameter::In::kHeader};
}

constexpr Parameter kKeyInPath =
    InPath("key", "1 to 256 bytes, percent-encoded; slashes need no encoding");
constexpr Parameter kIfNoneMatch =
    InHeader("If-None-Match",
             "Only if the key has none of these versions. With *, only if the "
             "key does not exist");
constexpr Parameter kTtlParameter = {
    "ttl",
    "Time to live, from 1 ms to 10 years, such as 500ms, 30s, 1.5h or 7d. An "
    "increment sets it only on a new key. For touch, off removes it"};
constexpr Parameter kTtlMs = {"ttl_ms", "Instead of ttl, in milliseconds",
                              Type::kUnsigned};
constexpr Parameter kStale = {
    "stale", "Let any replica respond, possibly with old data", Type::kFlag};
constexpr Parameter kView = {
    "view", "Read the instant of the view with this token; see /v1/views"};
constexpr Parameter kPageLimit = {
    "limit", "Maximum number of keys, 1 to 1000; default 100", Type::kCount,
    kLargestPage};

constexpr Parameter kAtLeastHeader = {
    "KV739-At-Least",
    "The at_least for the next read of this key; on writes and on reads with "
    "at_least"};

constexpr char kKeyIsMissing[] = "The key does not exist";
constexpr char kIfVersionDiffers[] =
    "The key's version does not match if_version";
constexpr char kValueIsTooLong[] = "The value is longer than 1,024,000 bytes";
constexpr char kViewIsGone[] = "The view was closed, has expired or is lost";
constexpr char kServersTooOld[] = "Some servers are too old for the request";
constexpr char kNamespaceIsFull[] =
    "The key's namespace is full; nothing was written";

http::Response Asset(absl::string_view text, const char* type) {
  http::Response response;
  response.content_type = type;
  response.compressible = true;
  response.body = std::string(text);
  return response;
}

// For the handlers that take a KeyClient first.
template <typename Handler>
Route::Handler WithClient(Services* s, Handler handler) {
  return [s, handler](const RouteRequest& request, http::Reply reply) {
    KeyClient client = s->ClientFor(request);
    if (const std::string* const token = request.parameters.Find("view")) {
      const absl::Status valid = client.UseView(*token);
      if (!valid.ok()) return reply(BadRequest(valid));
    }
    handler(client, request, std::move(reply));
  };
}

// Whether it writes, and which keys it names, stands in the body.
void HandleBatch(Services* s, const RouteRequest& request, http::Reply reply) {
  auto items = ParseBatch(request.body);
  if (!items.ok()) return reply(BadRequest(items.status()));
  if (!absl::c_all_of(*items, std::mem_fn(&kv::Request::IsRead))) {
    auto refusal = s->guard.Refuse(request, Access::kWrite);
    if (refusal) return reply(*std::move(refusal));
  }
  const KeyClient client = s->ClientFor(request);
  for (const kv::Request& item : *items) {
    if (auto denial = client.Deny(item)) return reply(*std::move(denial));
  }
  RunBatch(client, *std::move(items), request.response_memory,
           std::move(reply));
}

void HandleTransaction(Services* s, const RouteRequest& request,
                       http::Reply reply) {
  auto transaction = ParseTransaction(request.body);
  if (!transaction.ok()) return reply(BadRequest(transaction.status()));
  if (transaction->Writes()) {
    auto refusal = s->guard.Refuse(request, Access::kWrite);
    if (refusal) return reply(*std::move(refusal));
  }
  RunTransaction(s->ClientFor(request), *transaction, std::move(reply));
}

void HandleView(const KeyClient& client, const RouteRequest& request,
                http::Reply reply) {
  kv::Step given{kv::Action::kPut};  // which takes a time to live in that form
  absl::Status status = ReadWriteOptions(request, &given);
  given.action = kv::Action::kView;
  if (request.method != "POST") {
    status.Update(SetOption(kv::Option::kView, request.Tail(), &given.options));
  }
  if (!given.options.Has(kv::Option::kTtl) && request.method != "DELETE") {
    given.options.Set(kv::Option::kTtl, kv::kDefaultViewTtl);
  }
  const kv::ViewHold hold{given.options.Get(kv::Option::kView),
                          given.options.Get(kv::Option::kTtl)};
  given.options.Clear(kv::Option::kTtl);
  status.Update(kv::ValidateFields(given));
  if (!status.ok()) return reply(BadRequest(status));
  client.Execute(kv::ViewRequest(hold), [hold, reply = std::move(reply)](
                                            kv::Result& result) mutable {
    if (!result.ok()) return reply(Failure(result));
    reply(hold.ttl_ms == 0 ? EmptyAnswer(204)
                           : JsonAnswer({{"view", absl::StrCat(result.version)},
                                         {"ttl_ms", hold.ttl_ms}}));
  });
}

void HandleFolders(Services* s, const RouteRequest& request,
                   http::Reply reply) {
  ListFolder(s->ClientFor(request), request, std::move(reply));
}

void HandleSlow(Services* s, const RouteRequest& request, http::Reply reply) {
  s->state.Get(
      Report::kSlow, [access = s->parts.access, caller = request.caller,
                      reply = std::move(reply)](http::Response all) mutable {
        if (all.status != 200) return reply(std::move(all));
        Json slow = Json::parse(all.body);
        for (Json& one : slow["requests"]) {
          const absl::StatusOr<std::string> key = BytesOf(one, "key");
          if (!key.ok() || !access->Check(caller, Role::kReader, *key).ok()) {
            one["key"] = nullptr;
          }
        }
        reply(JsonAnswer(slow));
      });
}

void HandleNamespaces(Services* s, const RouteRequest& request,
                      http::Reply reply) {
  s->state.Get(Report::kNamespaces,
               SelectNamespaces(request, std::move(reply)));
}

constexpr kv::OptionMask kIfVersionMask = kv::MaskOf(kv::Option::kIfVersion);

// Adds the parameters for the options that have a number.
std::vector<Parameter> WithOptions(kv::OptionMask options,
                                   std::vector<Parameter> parameters) {
  if ((options & kv::MaskOf(kv::Option::kTtl)) != 0) {
    parameters.insert(parameters.end(), {kTtlParameter, kTtlMs, kTtlHeader});
  }
  for (const kv::Option option : NumberOptions(options)) {
    if (option != kv::Option::kTtl) parameters.push_back(ParameterOf(option));
    if (option == kv::Option::kIfVersion) {
      parameters.back().description = "Only if the key has this version";
      parameters.insert(parameters.end(), {kIfMatch, kIfNoneMatch});
    }
  }
  return parameters;
}

std::vector<Route> SingleKeyRoutes(Services* s) {
  constexpr Parameter kOld = {"old", "Return the previous value", Type::kFlag};
  static constexpr char kOldValue[] =
      "Success; the body is the previous value, if requested";
  return {
      {.method = "GET",
       .path = "/v1/kv/{key}",
       .handler = WithClient(s, GetKey),
       .summary = "Read a value",
       .parameters = {kKeyInPath,
                      kIfMatch,
                      kIfNoneMatch,
                      kStale,
                      kView,
                      {"at_least",
                       "A session read: any replica that has reached this "
                       "version may respond. Pass KV739-At-Least of the last "
                       "response for this key, or 0"}},
       .responses = {{200,
                      "The value",
                      "Binary",
                      {{"ETag"},
                       {"KV739-TTL",
                        "The time that is left, such as 29873ms; only if the "
                        "key expires"},
                       {"KV739-Expiry",
                        "For comparisons in transactions; not a date; only if "
                        "the key expires"},
                       kAtLeastHeader,
                       {"KV739-Type",
                        "Only if the value is an encoded hash; for HEAD, the "
                        "type of any "
                        "collection (see /v1/elements)",
                        Type::kValueType}}},
                     {304,
                      "The key's version matches If-None-Match",
                      nullptr,
                      {kAtLeastHeader}},
                     {404, kKeyIsMissing, nullptr, {kAtLeastHeader}},
                     {409, "The key holds a collection that is no value"},
                     {410, kViewIsGone},
                     {412, "The key's version does not match If-Match"},
                     {501, kServersTooOld}}},
      {.method = "PUT",
       .path = "/v1/kv/{key}",
       .access = Access::kWrite,
       .handler = WithClient(s, PutKey),
       .summary = "Write a value",
       .parameters = WithOptions(
           kv::RowOf(kv::Action::kPut).options & ~kIfVersionMask,
           {kKeyInPath, kOld, kIfMatch, kIfNoneMatch,
            InHeader("Prefer",
                     "With return=minimal, the server skips checking whether "
                     "the key existed, which is faster, and returns 204")}),
       .body = "Binary",
       .responses =
           {{200, kOldValue, "Binary", {{"ETag"}, kAtLeastHeader}},
            {201, "Success; the key did not exist", nullptr, {kAtLeastHeader}},
            {204, "Success; the key existed", nullptr, {kAtLeastHeader}},
            {409,
             "With old, the key holds a collection that is no value; nothing "
             "was written"},
            {413, kValueIsTooLong},
            {501, kServersTooOld},
            {507, kNamespaceIsFull}}},
      {.method = "DELETE",
       .path = "/v1/kv/{key}",
       .access = Access::kWrite,
       .handler = WithClient(s, DeleteKey),
       .summary = "Delete a key",
       .parameters = {kKeyInPath, kOld, kIfMatch, kIfNoneMatch},
       .responses = {{200, kOldValue, "Binary", {kAtLeastHeader}},
                     {204,
                      "Success",
                      nullptr,
                      {kAtLeastHeader,
                       {"KV739-Type",
                        "With old, the type of a collection that is no value",
                        Type::kValueType}}},
                     {404, kKeyIsMissing, nullptr, {kAtLeastHeader}}}},
  };
}

Route ActionRoute(Services* s, kv::Action action) {
  const kv::ActionRow& row = kv::RowOf(action);
  Route route = {
      .method = "POST",
      .path = absl::StrCat("/v1/", row.verb, "/{key}"),
      .access = Access::kWrite,
      .handler = WithClient(s, std::bind_front(RunAction, action)),
      .summary = row.summary,
      .parameters = WithOptions(row.options, {kKeyInPath}),
      .body = row.takes_value ? "Binary" : nullptr,
      .responses = {
          {200, "Success", "ActionResult", {kAtLeastHeader}},
          {409,
           "The stored value does not allow the action; nothing was written"},
          {413, kValueIsTooLong},
          {501, kServersTooOld}}};
  if ((row.options & kIfVersionMask) != 0) {
    route.responses.push_back({409, kIfVersionDiffers});
  }
  if (row.needs_existing_key) route.responses.push_back({404, kKeyIsMissing});
  if (row.needs_disk_space) route.responses.push_back({507, kNamespaceIsFull});
  return route;
}

std::vector<Route> ListingRoutes(Services* s) {
  constexpr Parameter kFrom = {
      "from",
      "The lowest key of the range, percent-encoded; default: no lower bound"};
  constexpr Parameter kTo = {"to",
                             "The first key after the range, percent-encoded; "
                             "default: no upper bound"};
  constexpr Parameter kPrefix = {
      "prefix", "Only keys with this prefix; it narrows from and to"};
  constexpr Parameter kCursor = {
      "cursor",
      "The cursor of the previous response; keep the other parameters"};
  constexpr Parameter kKeysOnly = {"keys_only", "Omit the values", Type::kFlag};
  return {
      {.method = "GET",
       .path = "/v1/scan",
       .handler = WithClient(s, Scan),
       .summary = "List keys, ordered by slot and then by key",
       .parameters = {{"prefix", "Return only keys with this prefix"},
                      kPageLimit,
                      {"cursor", "The cursor returned with the previous page"},
                      kKeysOnly,
                      kStale,
                      kView},
       .responses = {{410, kViewIsGone}, {200, "One page of keys", "Page"}}},
      {.method = "GET",
       .path = "/v1/range",
       .handler = WithClient(s, GetRange),
       .summary = "List keys in key order",
       .parameters = {kFrom,
                      kTo,
                      kPrefix,
                      kCursor,
                      kPageLimit,
                      {"reverse",
                       "The highest key first; from is still the lower bound",
                       Type::kFlag},
                      kKeysOnly,
                      kStale,
                      kView},
       .responses = {{410, kViewIsGone},
                     {200, "One page of keys", "RangePage"},
                     {501, kServersTooOld}}},
      {.method = "DELETE",
       .path = "/v1/range",
       .access = Access::kWrite,
       .handler = WithClient(s, DeleteRange),
       .summary = "Delete the keys of a range, for about 2 s; not atomic",
       .description = "Needs prefix, or both from and to, or unbounded=true.",
       .parameters = {kFrom,
                      kTo,
                      kPrefix,
                      kCursor,
                      {"unbounded",
                       "Allow a missing or empty bound, even all keys",
                       Type::kFlag}},
       .responses = {{200, "What this request deleted", "RangeDeletion"},
                     {501, kServersTooOld},
                     {504,
                      "Some of the keys may be deleted; repeat the request"}}},
      {.method = "GET",
       .path = "/v1/range/count",
       .handler = WithClient(s, CountRange),
       .summary = "Count the keys of a range, for about 2 s",
       .parameters = {kFrom, kTo, kPrefix, kCursor, kStale, kView},
       .responses = {{410, kViewIsGone},
                     {200, "What this request counted", "RangeCount"},
                     {501, kServersTooOld}}},
      {.method = "GET",
       .path = "/v1/folders",
       .handler = std::bind_front(HandleFolders, s),
       .summary = "List the folders and keys with a prefix, sorted",
       .parameters =
           {{"prefix",
             "The folder to list, with its last delimiter; default: all keys"},
            {"delimiter",
             "The bytes that end a folder's name; default /. Empty: no "
             "folders"},
            {"limit",
             "Maximum number of folders and keys together, 1 to 1000; default "
             "100",
             Type::kCount, kLargestPage},
            kCursor},
       .responses = {{200,
                      "One page of folders and keys; names include the prefix",
                      "FolderPage"}}},
      {.method = "GET",
       .path = "/v1/elements/{key}",
       .handler = WithClient(s, GetElements),
       .summary = "Read a page of a list, set, hash, sorted set or stream",
       .description = "A string is one element.",
       .parameters = {InPath("key",
                             "1 to 4,096 bytes, percent-encoded; slashes need "
                             "no encoding"),
                      {"offset", "The first element, from 0", Type::kUnsigned},
                      {"limit",
                       "Maximum number of elements, 1 to 1000; default 100",
                       Type::kCount, kLargestPage},
                      kView},
       .responses = {{200, "Up to about 1 MB of elements", "Elements"},
                     {404, kKeyIsMissing},
                     {410, kViewIsGone}}},
  };
}

std::vector<Route> ManyKeyRoutes(Services* s) {
  return {
      {.method = "POST",
       .path = "/v1/batch",
       .handler = std::bind_front(HandleBatch, s),
       .summary =
           "Run up to 1000 operations, in order for each key; not atomic",
       .query = Query::kIgnoredExceptTtl,
       .body = "Batch",
       .responses =
           {{200, "One result per operation, in request order", "BatchResults"},
            {507,
             "Every operation was rejected because its namespace is full; "
             "otherwise single results have the code over_quota"}}},
      {.method = "POST",
       .path = "/v1/txn",
       .handler = std::bind_front(HandleTransaction, s),
       .summary = "Run a transaction: if all comparisons hold, one list of "
                  "operations, otherwise the other",
       .body = "Transaction",
       .body_bytes = kMaxTransactionJsonBytes,
       .responses =
           {{200, "One result per operation of the list that ran",
             "TransactionResult"},
            {409,
             "A stored value does not allow an operation; nothing was written"},
            {413, "The body is longer than 8 MiB"},
            {501, kServersTooOld},
            {507, kNamespaceIsFull}}},
      {.method = "GET",
       .path = "/v1/watch",
       .handler = WithClient(s, WatchKeys),
       .summary = "Follow the changes of a key or a prefix, by long poll or "
                  "server-sent events",
       .parameters =
           {{"prefix", "Watch the keys with this prefix; default: all keys"},
            {"key", "Watch one key instead"},
            {"cursor",
             "Continue from here. Without it the watch starts now, and a long "
             "poll returns a cursor at once"},
            {"list",
             "Without a cursor, or with one that is gone: first list the "
             "current keys",
             Type::kFlag},
            {"wait",
             "How long a long poll waits for an event (default 30s), or when a "
             "stream ends (default never); at most 10m"},
            {"limit",
             "The most events in a long poll (default 1000; a listing may "
             "exceed it), or in a stream (default unlimited)",
             Type::kCount, 10'000},
            InHeader("Last-Event-ID", "Replaces cursor")},
       .responses = {{200, "The events", "WatchPage"},
                     {200, "The events", "EventStream"},
                     {400,
                      "The request or the cursor is invalid, or the listing is "
                      "too long for a long poll"},
                     {410, "The events after the cursor are no longer stored"},
                     {501, kServersTooOld}}},
  };
}

std::vector<Route> ViewRoutes(Services* s) {
  constexpr Parameter kToken = InPath("token", "As POST /v1/views returned it");
  constexpr Parameter kTtl = {"ttl",
                              "Time to live, from 1s to 10m; default 30s"};
  return {
      {.method = "POST",
       .path = "/v1/views",
       .access = Access::kHold,
       .handler = WithClient(s, HandleView),
       .summary = "Open a view, whose reads all show one instant",
       .parameters = {kTtl},
       .responses = {{200, "The view", "View"}, {501, kServersTooOld}}},
      {.method = "PUT",
       .path = "/v1/views/{token}",
       .access = Access::kHold,
       .handler = WithClient(s, HandleView),
       .summary = "Renew a view",
       .parameters = {kToken, kTtl},
       .responses = {{200, "The view", "View"}, {410, kViewIsGone}}},
      {.method = "DELETE",
       .path = "/v1/views/{token}",
       .access = Access::kHold,
       .handler = WithClient(s, HandleView),
       .summary = "Close a view",
       .parameters = {kToken},
       .responses = {{204, "Success"}}},
  };
}

std::vector<Route> StatusRoutes(Services* s) {
  const auto state = [s](Report report) -> Route::Handler {
    return [s, report](const RouteRequest&, http::Reply reply) {
      s->state.Get(report, std::move(reply));
    };
  };
  const auto map = [s](const RouteRequest&, http::Reply reply) {
    reply(JsonAnswer(MapJson(*s->parts.map())));
  };
  return {
      {.method = "GET",
       .path = "/v1/status",
       .handler = state(Report::kStatus),
       .summary = "Show cluster health",
       .query = Query::kIgnored,
       .responses = {{200, "Same format as kv739 --json status", "Object"}}},
      {.method = "GET",
       .path = "/v1/top",
       .access = Access::kRead,
       .handler = state(Report::kTop),
       .summary = "Show the busiest namespaces, groups, slots and keys",
       .query = Query::kIgnored,
       .responses = {{200, "Same format as kv739 --json top", "Object"}}},
      {.method = "GET",
       .path = "/v1/slow",
       .handler = std::bind_front(HandleSlow, s),
       .summary = "List recent slow requests and where their time went",
       .query = Query::kIgnored,
       .responses = {{200,
                      "Same format as kv739 --json slow. A key is null unless "
                      "the caller may read it",
                      "Object"}}},
      {.method = "GET",
       .path = "/v1/events",
       .access = Access::kRead,
       .handler = state(Report::kEvents),
       .summary = "List recent events",
       .query = Query::kIgnored,
       .responses = {{200, "Same format as kv739 --json events", "Object"}}},
      {.method = "GET",
       .path = "/v1/backups",
       .access = Access::kRead,
       .handler = state(Report::kBackups),
       .summary = "List the backups with the age of their newest restore "
                  "points, and the keys that are closed",
       .query = Query::kIgnored,
       .responses = {{200,
                      "The backups: continuous, incremental, then the others; "
                      "the newest first",
                      "Backups"}}},
      {.method = "GET",
       .path = "/v1/map",
       .handler = map,
       .summary =
           "Show the cluster map: servers, groups and the owner of each slot",
       .query = Query::kIgnored,
       .responses = {{200, "The newest cluster map that this server has",
                      "Object"}}},
      {.method = "GET",
       .path = "/v1/history",
       .handler = std::bind_front(&ClusterHistory::Get, &s->history),
       .summary = "Show load, latency and sizes over the last hour",
       .parameters =
           {{"seconds",
             "Return only the points of this many seconds; default: one hour",
             Type::kCount, kMostHistorySeconds},
            {"server", "HOST:PORT of one server; default: the whole cluster"}},
       .responses =
           {{200,
             "The points, oldest first; intervals without data are left out",
             "History"},
            {404, "The cluster has no such server"}}},
  };
}

std::vector<Route> AdminRoutes(Services* s) {
  constexpr Parameter kName =
      InPath("name", "1 to 64 letters, digits, '-', '_' or '.'");
  const RouteResponse applied = {204, "The servers apply the change"};
  const RouteResponse missing = {404, "There is no such namespace"};
  const RouteResponse rejected = {409,
                                  "The metadata group rejected the change"};
  const RouteResponse no_response = {503, "No server responded; retry"};
  return {
      {.method = "GET",
       .path = "/v1/namespaces",
       .handler = std::bind_front(HandleNamespaces, s),
       .summary = "List the namespaces with their use and quotas",
       .responses = {{200, "The namespaces, sorted by name", "Namespaces"},
                     no_response}},
      {.method = "GET",
       .path = "/v1/namespaces/{name}",
       .handler = std::bind_front(HandleNamespaces, s),
       .summary = "Show one namespace",
       .parameters = {kName},
       .responses = {{200, "The namespace", "Namespace"},
                     missing,
                     no_response}},
      {.method = "PUT",
       .path = "/v1/namespaces/{name}",
       .access = Access::kAdmin,
       .handler = std::bind_front(&AdminCalls::AddNamespace, &s->admin_calls),
       .summary = "Add a namespace, unless it exists with these settings",
       .parameters = {kName},
       .body = "NewNamespace",
       .responses = {applied, {409, "The name or the prefix is in use"}}},
      {.method = "PATCH",
       .path = "/v1/namespaces/{name}",
       .access = Access::kAdmin,
       .handler =
           std::bind_front(&AdminCalls::ChangeNamespace, &s->admin_calls),
       .summary = "Change the given settings of a namespace",
       .parameters = {kName},
       .body = "NamespaceSettings",
       .responses = {applied, missing}},
      {.method = "DELETE",
       .path = "/v1/namespaces/{name}",
       .access = Access::kAdmin,
       .handler =
           std::bind_front(&AdminCalls::RemoveNamespace, &s->admin_calls),
       .summary = "Remove a namespace; its keys stay",
       .parameters = {kName},
       .responses = {applied, missing}},
      {.method = "GET",
       .path = "/v1/check",
       .access = Access::kAdmin,
       .handler = std::bind_front(&AdminCalls::Check, &s->checks),
       .summary = "Run a consistency check on all groups",
       .query = Query::kIgnored,
       .responses = {{200, "Same format as kv739 --json check", "Object"}}},
      {.method = "PUT",
       .path = "/v1/balancing",
       .access = Access::kAdmin,
       .handler = std::bind_front(&AdminCalls::SetBalancing, &s->admin_calls),
       .summary = "Pause or resume slot balancing",
       .query = Query::kIgnored,
       .body = "Balancing",
       .responses = {{204, "Success"}, rejected}},
      {.method = "DELETE",
       .path = "/v1/moves/{id}",
       .access = Access::kAdmin,
       .handler = std::bind_front(&AdminCalls::CancelMove, &s->admin_calls),
       .summary = "Cancel a slot move",
       .query = Query::kIgnored,
       .parameters = {InPath("id", "The move id from /v1/status",
                             Type::kUnsigned)},
       .responses = {{204, "Success"},
                     {404, "There is no such move"},
                     rejected}},
  };
}

std::vector<Route> PublicRoutes(Services* s,
                                const std::weak_ptr<http::Worker>& worker) {
  const auto who_am_i = [s](const RouteRequest& request, http::Reply reply) {
    reply(WhoAmI(*s->parts.access, request));
  };
  const auto live = [s](const RouteRequest&, http::Reply reply) {
    reply(HealthAnswer(WhyNotAlive(s->parts.health.server().condition)));
  };
  const auto ready = [s, worker](const RouteRequest&, http::Reply reply) {
    if (const auto alive = worker.lock()) {
      GiveReadiness(s->parts.health, alive, std::move(reply));
    }
  };
  const auto primary = [s, ready](const RouteRequest& request,
                                  http::Reply reply) {
    const std::string why =
        WhyNotPrimary(s->parts.health.server().map->restore);
    if (why.empty()) return ready(request, std::move(reply));
    reply(HealthAnswer({why}));
  };
  const auto describe = [s](const RouteRequest&, http::Reply reply) {
    static const auto* const text =
        new std::string(OpenApiText(ApiRoutes(s, {})));
    reply(Asset(*text, "application/json"));
  };
  const RouteResponse failed = {503,
                                "The check failed; the body gives the reasons"};
  return {
      {.method = "GET",
       .path = "/v1/whoami",
       .access = Access::kOptional,
       .handler = who_am_i,
       .summary = "Show the caller's name and roles",
       .responses = {{200, "Also for missing or rejected credentials",
                      "Caller"}}},
      {.method = "GET",
       .path = "/livez",
       .access = Access::kProbe,
       .handler = live,
       .summary = "Check that the process and its disk are working",
       .query = Query::kIgnored,
       .responses = {{200, "The server is alive", "Text"}, failed}},
      {.method = "GET",
       .path = "/readyz",
       .access = Access::kProbe,
       .handler = ready,
       .summary = "Check that this server is ready for requests",
       .query = Query::kIgnored,
       .responses = {{200, "The server is ready", "Text"}, failed}},
      {.method = "GET",
       .path = "/primaryz",
       .access = Access::kProbe,
       .handler = primary,
       .summary = "Check that this server is ready and its cluster serves keys",
       .query = Query::kIgnored,
       .responses = {{200, "The server serves keys", "Text"}, failed}},
      {.method = "GET",
       .path = "/openapi.json",
       .access = Access::kAnybody,
       .handler = describe,
       .summary = "Get this API description",
       .query = Query::kIgnored,
       .responses = {{200, "An OpenAPI 3 document", "Object"}}},
  };
}

std::vector<Route> CompatibilityRoutes(const OlderRoutes* older) {
  constexpr Parameter kKey = {.name = "key",
                              .description = "1 to 256 bytes, percent-encoded",
                              .required = true};
  const auto put_text = [older](const char* method) -> Route {
    return {.method = method,
            .path = "/api/kv/{key}",
            .access = Access::kWrite,
            .handler = std::bind_front(&OlderRoutes::PutText, older),
            .summary = "Write a value",
            .parameters = {kKeyInPath, kIfMatch, kIfNoneMatch},
            .body = "Text",
            .responses = {{200,
                           "Stored successfully. {Synchronous Replicas: [w1, "
                           "w2]}, {Asynchronous Replica: w3}",
                           "Text"},
                          {507, kNamespaceIsFull}}};
  };
  return {
      {.method = "GET",
       .path = "/api/kv/{key}",
       .handler = std::bind_front(&OlderRoutes::GetText, older),
       .summary = "Read a value as a plain-text message",
       .parameters = {kKeyInPath},
       .responses = {{200, "Value: ... (Source: w1)", "Text"},
                     {404, kKeyIsMissing}}},
      put_text("POST"),
      put_text("PUT"),
      {.method = "DELETE",
       .path = "/api/kv/{key}",
       .access = Access::kWrite,
       .handler = std::bind_front(&OlderRoutes::DeleteText, older),
       .summary = "Delete a key",
       .parameters = {kKeyInPath, kIfMatch, kIfNoneMatch},
       .responses = {{200, "Deleted successfully.", "Text"},
                     {404, kKeyIsMissing}}},
      {.method = "GET",
       .path = "/api/kv/workers",
       .access = Access::kRead,
       .handler = std::bind_front(&OlderRoutes::Workers, older),
       .summary = "List the servers and their worker names in /api/kv",
       .responses = {{200, "The list of servers", "Workers"}}},
      {.method = "GET",
       .path = "/api/kv/worker/{id}",
       .access = Access::kRead,
       .handler = std::bind_front(&OlderRoutes::WorkerKeys, older),
       .summary = "List the keys stored on one server",
       .parameters = {InPath("id", "w1, w2, ..."),
                      kPageLimit,
                      {"after", "The cursor returned with the previous page"}},
       .responses = {{200, "One page of keys", "Page"},
                     {404, "There is no such server"}}},
      {.method = "GET",
       .path = "/get",
       .handler = std::bind_front(&OlderRoutes::Get, older),
       .summary = "Read a value as JSON",
       .parameters = {kKey},
       .responses = {{200, "The key, its value and its version", "Entry"},
                     {404, kKeyIsMissing}}},
      {.method = "POST",
       .path = "/set",
       .access = Access::kWrite,
       .handler = std::bind_front(&OlderRoutes::Set, older),
       .summary = "Write a value",
       .query = Query::kIgnoredExceptTtl,
       .parameters = {kIfMatch, kIfNoneMatch},
       .body = "Set",
       .responses = {{200, "Success", "SetResult"},
                     {409, kIfVersionDiffers},
                     {507, kNamespaceIsFull}}},
      {.method = "DELETE",
       .path = "/delete",
       .access = Access::kWrite,
       .handler = std::bind_front(&OlderRoutes::Delete, older),
       .summary = "Delete a key",
       .parameters = {kKey, kIfMatch, kIfNoneMatch},
       .responses = {{200, "Whether the key existed", "Object"}}},
  };
}

}  // namespace

std::vector<Route> ApiRoutes(Services* services,
                             const std::weak_ptr<http::Worker>& worker) {
  std::vector<Route> routes = SingleKeyRoutes(services);
  for (const kv::Action action : ActionsWithRoutes()) {
    routes.push_back(ActionRoute(services, action));
  }
  for (const std::vector<Route>& more :
       {ListingRoutes(services), ManyKeyRoutes(services), ViewRoutes(services),
        StatusRoutes(services), AdminRoutes(services),
        PublicRoutes(services, worker),
        CompatibilityRoutes(&services->older)}) {
    routes.insert(routes.end(), more.begin(), more.end());
  }
  return routes;
}

std::vector<Route> ConsoleRoutes() {
  std::vector<Route> routes;
  for (const ConsoleFile& file : ConsoleFiles()) {
    const auto serve = [&file](const RouteRequest&, http::Reply reply) {
      http::Response response = Asset(file.text, file.type);
      // Nothing from other sites, and in no page of theirs.
      response.headers.emplace_back("Content-Security-Policy",
                                    "default-src 'self'; img-src 'self' data:; "
                                    "base-uri 'none'; frame-ancestors 'none'");
      reply(std::move(response));
    };
    routes.push_back({.method = "GET",
                      .path = file.path,
                      .access = Access::kAnybody,
                      .handler = serve,
                      .query = Query::kIgnored});
  }
  return routes;
}

}  // namespace kv739::http_frontend
