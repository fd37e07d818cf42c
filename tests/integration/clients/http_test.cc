// HTTP for keys, as curl speaks it, at real servers.
#include <algorithm>
#include <array>
#include <future>
#include <map>
#include <nlohmann/json.hpp>
#include <string>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "kv/base/types.h"
#include "kv/watch/cursor.h"
#include "tests/integration/cluster/cluster_test.h"
#include "tests/support/process/tcp.h"

namespace kv739::test {
namespace {

using ::testing::AllOf;
using ::testing::Contains;
using ::testing::HasSubstr;
using ::testing::IsEmpty;
using ::testing::Pair;
using Json = nlohmann::json;

struct HttpAnswer {
  int status = 0;
  std::map<std::string, std::string> headers;  // names in lower case
  std::string body;

  Json json() const {
    Json parsed = Json::parse(body, nullptr, false);
    EXPECT_FALSE(parsed.is_discarded()) << body;
    return parsed;
  }
  std::string header(const std::string& name) const {
    const auto found = headers.find(name);
    return found == headers.end() ? "" : found->second;
  }
};

HttpAnswer Parse(const std::string& text) {
  HttpAnswer answer;
  const std::pair<std::string, std::string> parts =
      absl::StrSplit(text, absl::MaxSplits("\r\n\r\n", 1));
  answer.body = parts.second;
  const std::vector<std::string> lines = absl::StrSplit(parts.first, "\r\n");
  EXPECT_TRUE(lines[0].size() >= 12 &&
              absl::SimpleAtoi(lines[0].substr(9, 3), &answer.status))
      << text;
  for (size_t i = 1; i < lines.size(); ++i) {
    const std::pair<std::string, std::string> field =
        absl::StrSplit(lines[i], absl::MaxSplits(": ", 1));
    answer.headers[absl::AsciiStrToLower(field.first)] = field.second;
  }
  return answer;
}

class HttpTest : public SharedClusterTest {
 protected:
  static void SetUpTestSuite() {
    SharedClusterTest::SetUpTestSuite();
    ASSERT_FALSE(HasFatalFailure());
    // What the release did not have works once all servers know it.
    ASSERT_TRUE(Eventually([] {
      const auto map = cluster().NewestMap();
      return map.ok() && map->feature_level() == kv::kFeatureLevel;
    }));
    // Word for word, answers name the leader.
    ASSERT_TRUE(cluster().TransferLeader(cluster().only_group(), 0).ok());
  }

  static HttpAnswer AskAt(uint16_t port, const std::string& method,
                          const std::string& target, const std::string& body,
                          const std::vector<std::string>& headers) {
    std::string request =
        absl::StrCat(method, " ", target, " HTTP/1.1\r\nHost: localhost:", port,
                     "\r\nConnection: close\r\n");
    for (const std::string& header : headers) {
      absl::StrAppend(&request, header, "\r\n");
    }
    if (!body.empty() || method == "PUT" || method == "POST") {
      absl::StrAppend(&request, "Content-Length: ", body.size(), "\r\n");
    }
    absl::StrAppend(&request, "\r\n", body);
    const auto answer = Exchange(port, request, kPatience);
    EXPECT_TRUE(answer.ok()) << answer.status();
    return answer.ok() ? Parse(*answer) : HttpAnswer();
  }
  static HttpAnswer Ask(const std::string& method, const std::string& target,
                        const std::string& body = "",
                        const std::vector<std::string>& headers = {}) {
    return AskAt(cluster().http_port(0), method, target, body, headers);
  }
  static HttpAnswer Commit(const std::string& transaction) {
    return Ask("POST", "/v1/txn", transaction);
  }
  static Json Poll(const std::string& query, const std::string& cursor = "") {
    const HttpAnswer answer =
        Ask("GET", absl::StrCat("/v1/watch?", query, "&cursor=", cursor));
    EXPECT_EQ(answer.status, 200) << answer.body;
    return answer.json();
  }
  // The `id` and `data` fields of server-sent events, until `limit` ends them.
  static std::map<std::string, std::vector<std::string>> Listen(
      const std::string& query, const std::string& last_id) {
    const auto curl = RunCommand(
        {"/usr/bin/env", "curl", "-fsSN", "--noproxy", "*", "-H",
         "Accept: text/event-stream", "-H", "Last-Event-ID: " + last_id,
         absl::StrCat("http://127.0.0.1:", cluster().http_port(1), "/v1/watch?",
                      query)},
        kPatience);
    std::map<std::string, std::vector<std::string>> fields;
    EXPECT_TRUE(curl.ok() && curl->code == 0) << curl.status();
    if (!curl.ok()) return fields;
    for (const absl::string_view line : absl::StrSplit(curl->output, '\n')) {
      const std::pair<std::string, std::string> field =
          absl::StrSplit(line, absl::MaxSplits(": ", 1));
      fields[field.first].push_back(field.second);
    }
    return fields;
  }
};

TEST_F(HttpTest, RawBytesWithVersions) {
  const std::string value("\0a\r\n\xff", 5);
  const HttpAnswer first = Ask("PUT", "/v1/kv/raw%2F%00", value);
  EXPECT_EQ(first.status, 201) << first.body;
  const HttpAnswer got = Ask("GET", "/v1/kv/raw/%00");
  EXPECT_EQ(got.status, 200);
  EXPECT_EQ(got.body, value);
  EXPECT_EQ(got.header("content-type"), "application/octet-stream");
  EXPECT_EQ(got.header("x-content-type-options"), "nosniff");
  EXPECT_FALSE(got.header("etag").empty());
  EXPECT_EQ(got.header("etag"), first.header("etag"));
  // What lib739kv has is the same.
  EXPECT_EQ(client().Get(std::string("raw/\0", 5)).seen, value);

  const HttpAnswer head = Ask("HEAD", "/v1/kv/raw/%00");
  EXPECT_EQ(head.status, 200);
  EXPECT_EQ(head.header("content-length"), "5");
  EXPECT_EQ(head.body, "");
  EXPECT_EQ(Ask("PUT", "/v1/kv/raw/%00", "").status, 204);
  const HttpAnswer old = Ask("PUT", "/v1/kv/raw/%00?old=true", "c");
  EXPECT_EQ(old.status, 200);
  EXPECT_EQ(old.body, "");
  EXPECT_EQ(Ask("DELETE", "/v1/kv/raw/%00?old").body, "c");
  EXPECT_EQ(Ask("DELETE", "/v1/kv/raw/%00").status, 404);
  const HttpAnswer gone = Ask("GET", "/v1/kv/raw/%00");
  EXPECT_EQ(gone.status, 404);
  EXPECT_EQ(gone.json()["code"], "no_such_key");
  EXPECT_EQ(Ask("HEAD", "/v1/kv/raw/%00").status, 404);
}

TEST_F(HttpTest, RejectionsBeforeAnyRouteAreCounted) {
  EXPECT_EQ(Ask("GET", "/livez", "", {"X: " + std::string(20'000, 'x')}).status,
            431);
  EXPECT_THAT(Ask("GET", "/metrics").body,
              HasSubstr(R"(kv739_http_responses_total{status="431"} )"));
}

TEST_F(HttpTest, Counters) {
  const HttpAnswer first = Ask("POST", "/v1/incr/visits");
  EXPECT_EQ(first.json()["value"], "1") << first.body;
  EXPECT_EQ(first.json()["existed"], false);
  EXPECT_TRUE(first.json()["version"].is_string());
  EXPECT_EQ(Ask("POST", "/v1/incr/visits?delta=-3").json()["value"], "-2");
  const HttpAnswer bounded = Ask("POST", "/v1/incr/visits?delta=-1&min=-2");
  EXPECT_EQ(bounded.status, 409);
  EXPECT_EQ(bounded.json()["code"], "out_of_range");
  EXPECT_THAT(bounded.json()["message"].get<std::string>(),
              ::testing::HasSubstr(R"(holds "-2")"));
  for (const char* query : {"delta=", "delta=1.5", "delta=9223372036854775808",
                            "by=1", "min=2&max=1", "if_version=1"}) {
    EXPECT_EQ(Ask("POST", absl::StrCat("/v1/incr/visits?", query)).status, 400)
        << query;
  }
  EXPECT_EQ(Ask("POST", "/v1/incr/visits", "5").status, 400);
  EXPECT_EQ(Ask("POST", "/v1/incr/visits", "", {"If-Match: *"}).status, 400);
  const nlohmann::json results = Ask("POST", "/v1/batch", R"({"operations": [
      {"op": "incr", "key": "visits", "delta": "-9223372036854775806"},
      {"op": "append", "key": "visits", "value": "x"},
      {"op": "incr", "key": "visits"}]})")
                                     .json()["results"];
  EXPECT_EQ(results[0]["value"], "-9223372036854775808") << results;
  EXPECT_EQ(results[2]["code"], "not_a_number") << results;
}

TEST_F(HttpTest, ALockIsRenewedWithItsTokenAndExpires) {
  const std::string target = "/v1/kv/ttl/lock";
  const std::string token =
      Ask("PUT", target + "?ttl=1h", "me", {"If-None-Match: *"}).header("etag");
  const HttpAnswer head = Ask("HEAD", target);
  EXPECT_THAT(head.header("kv739-ttl"), ::testing::MatchesRegex("3[0-9]{6}ms"));
  const Json entry =
      Ask("GET", "/v1/scan?prefix=ttl/lock").json()["entries"][0];
  EXPECT_EQ(entry.at("expiry"), head.header("kv739-expiry"));
  EXPECT_GT(Ask("GET", "/get?key=ttl/lock").json().at("ttl_ms"), 3'000'000);

  const std::string touch = "/v1/touch/ttl/lock?ttl=";
  EXPECT_EQ(Ask("POST", touch + "1ms", "", {"If-Match: \"1\""}).status, 412);
  EXPECT_EQ(Ask("POST", touch + "1ms&if_version=1").status, 409);
  EXPECT_EQ(
      Ask("POST", touch + "off", "", {"If-Match: " + token}).header("etag"),
      token);
  EXPECT_EQ(Ask("GET", target).header("kv739-ttl"), "");
  EXPECT_FALSE(Ask("GET", "/get?key=ttl/lock").json().contains("ttl_ms"));
  EXPECT_EQ(Ask("POST", touch + "1ms").status, 200);
  EXPECT_TRUE(Eventually([&] { return Ask("GET", target).status == 404; }));
  EXPECT_EQ(Ask("POST", touch + "1s").status, 404);
  EXPECT_EQ(Ask("POST", touch + "1s&if_version=1").status, 404);
  EXPECT_EQ(Ask("POST", touch + "1s", "", {"If-Match: " + token}).status, 412);
}

TEST_F(HttpTest, EveryWriteObeysOrRejectsATimeToLive) {
  const std::string key = "ttl/any";
  const auto expires = [&] {
    const bool has_ttl =
        !Ask("GET", "/v1/kv/" + key).header("kv739-ttl").empty();
    Ask("DELETE", "/v1/kv/" + key);
    return has_ttl;
  };
  for (const auto& [method, path] :
       {std::pair("PUT", "/v1/kv/"), std::pair("POST", "/v1/append/"),
        std::pair("POST", "/v1/incr/")}) {
    const std::string target = path + key;
    Ask(method, target + "?ttl=1h");
    EXPECT_TRUE(expires()) << target;
    Ask(method, target, "", {"KV739-TTL: 1h"});
    EXPECT_TRUE(expires()) << target;
    for (const char* bad : {"?ttl=", "?ttl=0s", "?ttl=30", "?ttl=off",
                            "?ttl_ms=0", "?ttl=1s&ttl_ms=5"}) {
      EXPECT_EQ(Ask(method, target + bad).status, 400) << target << bad;
    }
  }
  const std::string set = R"({"op": "set", "key": "ttl/any", "value": "")";
  const std::vector<std::array<std::string, 3>> others = {
      {"DELETE", "/v1/kv/" + key, ""},
      {"PUT", "/api/kv/" + key, ""},
      {"POST", "/set", R"({"key": "ttl/any", "value": ""})"},
      {"POST", "/v1/batch", R"({"operations": [)" + set + "}]}"},
      {"POST", "/v1/txn", R"({"then": [)" + set + "}]}"}};
  for (const auto& [method, target, body] : others) {
    EXPECT_EQ(Ask(method, target + "?ttl=1h", body).status, 400) << target;
    EXPECT_EQ(Ask(method, target, body, {"KV739-TTL: 1h"}).status, 400)
        << target;
  }
  EXPECT_EQ(Ask("GET", "/v1/kv/" + key).status, 404);
  const Json results =
      Ask("POST", "/v1/batch", R"({"operations": [)" + set + R"(, "ttl": "1h"},
      {"op": "get", "key": "ttl/any"},
      {"op": "touch", "key": "ttl/none", "ttl": "off"}]})")
          .json()["results"];
  EXPECT_GT(results.at(1).at("ttl_ms"), 3'000'000);
  EXPECT_EQ(results.at(2).at("code"), "no_such_key");
}

TEST_F(HttpTest, TransactionsRunOneListOrNothing) {
  const std::string create = R"({"if": [{"key": "txn/a", "version": "0"}],
      "then": [{"op": "set", "key": "txn/a", "value": "x", "ttl": "1h"},
               {"op": "incr", "key": "txn/n", "delta": 5}],
      "else": [{"op": "get", "key": "txn/a"}, {"op": "get", "key": "txn/b"}]})";
  Json first = Commit(create).json();
  ASSERT_EQ(first["succeeded"], true) << first;
  EXPECT_TRUE(first["results"][0]["version"].is_string());
  EXPECT_EQ(first["results"][1]["value"], "5");
  Json second = Commit(create).json();
  EXPECT_EQ(second["succeeded"], false);
  EXPECT_EQ(second["results"][0]["version"], first["results"][0]["version"]);
  EXPECT_EQ(second["results"][1]["code"], "no_such_key");
  const Json same_expiry = {{"key", "txn/a"},
                            {"expiry", second["results"][0]["expiry"]}};
  const std::string reads = Json{{"if", Json::array({same_expiry})}}.dump();
  EXPECT_EQ(Ask("POST", "/v1/txn", reads).json()["succeeded"], true);

  const HttpAnswer rejected = Commit(R"({"then": [
      {"op": "incr", "key": "txn/n"}, {"op": "incr", "key": "txn/a"}]})");
  EXPECT_EQ(rejected.status, 409);
  EXPECT_THAT(rejected.body, HasSubstr("then[1]"));
  EXPECT_EQ(Ask("GET", "/v1/kv/txn/n").body, "5");
  EXPECT_EQ(Commit("{}").status, 400);
}

TEST_F(HttpTest, ATransactionTakesFourMebibytes) {
  const auto sets = [](size_t value_bytes) {
    Json steps = Json::array();
    for (int i = 0; i < 1000; ++i) {
      steps.push_back({{"op", "set"},
                       {"key", absl::StrCat("large/", i)},
                       {"value", std::string(value_bytes, 'v')}});
    }
    return Json{{"then", steps}}.dump();
  };
  EXPECT_EQ(Commit(sets(4180)).json()["results"].size(), 1000u);
  EXPECT_THAT(Commit(sets(4200)).body, HasSubstr("the limit of 4194304 bytes"));
  EXPECT_EQ(Commit(std::string((8 << 20) + 1, ' ')).status, 413);
  Json deletes = Json::parse(sets(0));
  for (Json& step : deletes["then"]) {
    step = {{"op", "delete"}, {"key", step["key"]}};
  }
  EXPECT_EQ(Commit(deletes.dump()).json()["results"][999]["existed"], true);
}

TEST_F(HttpTest, LongPollsDeliverEveryChangeOnce) {
  Ask("PUT", "/v1/kv/poll/old", "0");
  Json page = Poll("prefix=poll/&list=true&limit=1");
  ASSERT_EQ(page["events"].size(), 2u) << page;
  EXPECT_EQ(page["events"][0]["listed"], true);
  EXPECT_EQ(page["events"][1]["type"], "synced");
  page = Poll("prefix=poll/&wait=0", page["cursor"]);
  EXPECT_THAT(page["events"], IsEmpty());

  auto waiting = std::async(std::launch::async, Poll, "prefix=poll/&limit=1",
                            page["cursor"].get<std::string>());
  Ask("PUT", "/v1/kv/other", "x");
  Ask("PUT", "/v1/kv/poll/a", "1");
  Ask("DELETE", "/v1/kv/poll/old");
  Ask("POST", "/v1/touch/poll/a?ttl=1ms");
  page = waiting.get();
  EXPECT_EQ(page["events"][0]["value"], "1") << page;
  for (const char* type : {"delete", "touched", "expired"}) {
    page = Poll("prefix=poll/&limit=1", page["cursor"]);
    EXPECT_EQ(page["events"][0]["type"], type) << page;
  }
}

TEST_F(HttpTest, ServerSentEventsResumeAfterAnyEvent) {
  const std::string start = Poll("key=sse")["cursor"];
  for (const char* value : {"1", "2\n\ndata: x", "3"})
    Ask("PUT", "/v1/kv/sse", value);
  auto all = Listen("key=sse&limit=3", start);
  ASSERT_EQ(all["data"].size(), 3u);
  EXPECT_EQ(Listen("key=sse&limit=1", all["id"].end()[-3])["data"],
            std::vector{all["data"][1]});
  EXPECT_THAT(Listen("key=sse&list=true&limit=2", "listing")["data"],
              ::testing::ElementsAre(HasSubstr("reset"), HasSubstr("listed"),
                                     HasSubstr("synced")));
}

TEST_F(HttpTest, WatchesRejectBadCursors) {
  const std::string cursor = Poll("prefix=w/")["cursor"];
  kv::WatchPosition position = kv::DecodeCursor(cursor, "w/", false).value();
  ++position.generation;
  const std::string gone = kv::EncodeCursor(position, "w/", false);
  for (const char* accept : {"Accept: */*", "Accept: text/event-stream"}) {
    const auto status = [accept](const std::string& query) {
      return Ask("GET", "/v1/watch?" + query, "", {accept}).status;
    };
    EXPECT_EQ(status("prefix=w/&cursor=" + gone), 410);
    EXPECT_EQ(status("prefix=x/&cursor=" + cursor), 400);
    for (const char* query : {"cursor=junk", "key=", "key=a&prefix=a", "wait=5",
                              "wait=1h", "limit=0"}) {
      EXPECT_EQ(status(query), 400) << query;
    }
  }
  EXPECT_EQ(Poll("prefix=w/&list=true", gone)["events"],
            Json::parse(R"([{"type": "reset"}, {"type": "synced"}])"));
}

TEST_F(HttpTest, OperatorsSteerAndSeeWhatHasHappened) {
  const auto state = [] {
    return Ask("GET", "/v1/status").json()["balancing"]["state"];
  };
  EXPECT_EQ(Ask("PUT", "/v1/balancing", R"({"state":"paused"})").status, 204);
  EXPECT_EQ(state(), "paused");
  EXPECT_EQ(Ask("PUT", "/v1/balancing", R"({"state":"off"})").status, 400);
  EXPECT_EQ(Ask("PUT", "/v1/balancing", R"({"state":"on"})").status, 204);
  EXPECT_EQ(state(), "on");
  EXPECT_EQ(Ask("DELETE", "/v1/moves/x").status, 400);
  EXPECT_EQ(Ask("DELETE", "/v1/moves/77").status, 404);

  const Json events = Ask("GET", "/v1/events").json()["events"];
  ASSERT_FALSE(events.empty());
  const bool elected =
      std::any_of(events.begin(), events.end(), [](const Json& event) {
        return absl::StrContains(event["message"].get<std::string>(),
                                 "this server is the leader") &&
               event["type"] == "leader";
      });
  EXPECT_TRUE(elected) << events;
  Ask("PUT", "/v1/kv/counted", "x");
  const Json top = Ask("GET", "/v1/top").json();
  EXPECT_EQ(top["groups"].size(), 1u);
  uint64_t writes = 0;
  for (const Json& count : top["latency"]["writes"]) {
    writes += count.get<uint64_t>();
  }
  EXPECT_GT(writes, 0u);
}

TEST_F(HttpTest, WhoDoesNotAskWhatWasThere) {
  const std::string target = "/v1/kv/unasked";
  for (const std::string value : {"a", "b"}) {
    const HttpAnswer put =
        Ask("PUT", target, value, {"Prefer: return=minimal"});
    EXPECT_EQ(put.status, 204);
    const HttpAnswer got = Ask("GET", target);
    EXPECT_EQ(got.body, value);
    EXPECT_EQ(got.header("etag"), put.header("etag"));
  }
  const HttpAnswer batch =
      Ask("POST", "/v1/batch",
          R"({"operations": [{"op": "set", "key": "unasked", "value": "c"}]})");
  EXPECT_EQ(batch.json()["results"][0]["code"], "ok");
  EXPECT_FALSE(batch.json()["results"][0].contains("existed"));
  EXPECT_EQ(Ask("GET", target).body, "c");
}

TEST_F(HttpTest, ConditionalRequests) {
  const std::string target = "/v1/kv/conditional";
  EXPECT_EQ(Ask("PUT", target, "x", {"If-Match: \"1\""}).status, 412);
  const HttpAnswer made = Ask("PUT", target, "a", {"If-None-Match: *"});
  EXPECT_EQ(made.status, 201);
  const std::string etag = made.header("etag");
  const HttpAnswer there = Ask("PUT", target, "b", {"If-None-Match: *"});
  EXPECT_EQ(there.status, 412);
  EXPECT_EQ(there.header("etag"), etag);
  EXPECT_EQ(there.json()["code"], "version_differs");

  EXPECT_EQ(Ask("GET", target, "", {"If-None-Match: " + etag}).status, 304);
  EXPECT_EQ(Ask("GET", target, "", {"If-Match: " + etag}).body, "a");
  const HttpAnswer second = Ask("PUT", target, "c", {"If-Match: " + etag});
  EXPECT_EQ(second.status, 204);
  EXPECT_EQ(Ask("PUT", target, "d", {"If-Match: " + etag}).status, 412);
  EXPECT_EQ(Ask("GET", target, "", {"If-Match: " + etag}).status, 412);
  EXPECT_EQ(Ask("GET", target, "", {"If-None-Match: " + etag}).body, "c");
  EXPECT_EQ(Ask("DELETE", target, "", {"If-Match: " + etag}).status, 412);
  const std::string newer = second.header("etag");
  EXPECT_EQ(Ask("PUT", target, "d", {"If-Match: \"5\", " + newer}).status, 204);
  EXPECT_EQ(Ask("PUT", target, "e", {"If-None-Match: " + newer}).status, 204);
  EXPECT_EQ(Ask("PUT", target, "f", {"If-Match: *"}).status, 204);
  const std::string newest = Ask("GET", target).header("etag");
  EXPECT_EQ(Ask("DELETE", target, "", {"If-None-Match: " + newest}).status,
            412);
  const HttpAnswer gone =
      Ask("DELETE", target + "?old=true", "", {"If-Match: " + newest});
  EXPECT_EQ(gone.status, 200);
  EXPECT_EQ(gone.body, "f");
  EXPECT_EQ(Ask("GET", target).status, 404);
  EXPECT_EQ(Ask("PUT", target, "g", {"If-Match: *"}).status, 412);
  EXPECT_EQ(Ask("DELETE", target, "", {"If-Match: *"}).status, 412);
  EXPECT_EQ(Ask("DELETE", target, "", {"If-None-Match: \"5\""}).status, 404);
}

TEST_F(HttpTest, EveryWriteObeysOrRejectsConditions) {
  const std::string set = R"({"key":"kept","value":"new"})";
  const std::vector<std::array<std::string, 3>> writes = {
      {"PUT", "/v1/kv/kept", "new"},     {"DELETE", "/v1/kv/kept", ""},
      {"PUT", "/api/kv/kept", "new"},    {"POST", "/api/kv/kept", "new"},
      {"DELETE", "/api/kv/kept", ""},    {"POST", "/set", set},
      {"DELETE", "/delete?key=kept", ""}};
  for (const auto& [method, target, body] : writes) {
    SCOPED_TRACE(absl::StrCat(method, " ", target));
    const std::string etag = Ask("PUT", "/v1/kv/kept", "old").header("etag");
    for (const std::vector<std::string>& headers :
         std::vector<std::vector<std::string>>{
             {"If-None-Match: *"},
             {"If-Match: \"1\""},
             {"If-Match:"},
             {"If-Match: W/" + etag},
             {"If-None-Match: \"1\"", "Accept: */*",
              "If-None-Match: " + etag}}) {
      EXPECT_EQ(Ask(method, target, body, headers).status, 412) << headers[0];
    }
    for (const char* header : {"Content-Range: bytes 3-5/6", "If-None-Match:",
                               "If-None-Match: junk", "If-None-Match: \"*\""}) {
      EXPECT_EQ(Ask(method, target, body, {header}).status, 400) << header;
    }
    EXPECT_EQ(Ask(method, target, body, {"If-Match: " + etag}).status / 100, 2);
    EXPECT_NE(Ask("GET", "/v1/kv/kept").header("etag"), etag);
  }
  for (const auto& [method, target] :
       {std::pair("POST", "/v1/batch"), std::pair("PUT", "/v1/balancing"),
        std::pair("DELETE", "/v1/moves/1")}) {
    EXPECT_EQ(Ask(method, target, "", {"If-Match: *"}).json()["code"],
              "unsupported_header");
  }
}

TEST_F(HttpTest, ABatchKeepsTheOrderOnEachKey) {
  Json operations = Json::array();
  for (int i = 0; i < 60; ++i) {
    const std::string key = absl::StrCat("ordered/", i % 3);
    const std::string value = absl::StrCat(i);
    operations.push_back({{"op", "set"}, {"key", key}, {"value", value}});
    operations.push_back({{"op", "append"}, {"key", key}, {"value", "!"}});
    operations.push_back({{"op", "get"}, {"key", key}});
    operations.push_back({{"op", "delete"}, {"key", key}});
    operations.push_back({{"op", "get"}, {"key", key}});
  }
  Json results =
      Ask("POST", "/v1/batch", Json{{"operations", operations}}.dump())
          .json()["results"];
  ASSERT_EQ(results.size(), operations.size());
  for (int i = 0; i < 60; ++i) {
    EXPECT_EQ(results[5 * i + 2]["value"], absl::StrCat(i, "!"));
    EXPECT_EQ(results[5 * i + 4]["code"], "no_such_key");
  }
}

TEST_F(HttpTest, VersionsAreStrings) {
  const auto version_of = [](Json object) {
    EXPECT_EQ(object["version_string"], object["version"]) << object;
    return object["version_string"];
  };
  const auto batch = [](const Json& operation) -> Json {
    const Json body = {{"operations", Json::array({operation})}};
    return Ask("POST", "/v1/batch", body.dump()).json()["results"][0];
  };
  Json write = {{"key", "exact"}, {"value", "v"}};
  const Json first = version_of(Ask("POST", "/set", write.dump()).json());
  EXPECT_EQ(version_of(Ask("GET", "/get?key=exact").json()), first);
  EXPECT_EQ(
      version_of(Ask("GET", "/v1/scan?prefix=exact").json()["entries"][0]),
      first);
  EXPECT_EQ(version_of(batch({{"op", "get"}, {"key", "exact"}})), first);
  write["if_version"] = first;
  const Json second = version_of(Ask("POST", "/set", write.dump()).json());
  write["op"] = "put";
  EXPECT_EQ(version_of(batch(write)), second) << "the condition is false";
  write["if_version"] = second;
  EXPECT_NE(version_of(batch(write)), second);
}

TEST_F(HttpTest, CredentialsForAProxyAreIgnored) {
  for (const char* header :
       {"Authorization: Digest x", "Authorization: Basic dTpw"}) {
    for (const char* path : {"/livez", "/", "/metrics", "/v1/kv/a"}) {
      EXPECT_NE(Ask("GET", path, "", {header}).status, 401) << path;
    }
  }
}

TEST_F(HttpTest, ScansInPages) {
  for (int i = 0; i < 25; ++i) {
    EXPECT_EQ(Ask("PUT", absl::StrCat("/v1/kv/page/", i), "v").status, 201);
  }
  Ask("PUT", "/v1/kv/page/%ff", "\xff");
  std::map<std::string, int> seen;
  std::string cursor;
  int pages = 0;
  do {
    const HttpAnswer page =
        Ask("GET",
            absl::StrCat("/v1/scan?prefix=page%2F&limit=10&cursor=", cursor));
    ASSERT_EQ(page.status, 200) << page.body;
    const Json json = page.json();
    EXPECT_LE(json["entries"].size(), 10u);
    for (const Json& entry : json["entries"]) {
      ++seen[entry["key"].dump()];
      EXPECT_NE(entry["version"].get<std::string>(), "0");
    }
    ++pages;
    cursor = json["cursor"].is_null() ? "" : json["cursor"].get<std::string>();
  } while (!cursor.empty() && pages < 100);
  EXPECT_EQ(seen.size(), 26u);
  EXPECT_THAT(seen, AllOf(Contains(Pair("\"page/0\"", 1)),
                          Contains(Pair("{\"base64\":\"cGFnZS//\"}", 1))));
  const Json keys = Ask("GET", "/v1/scan?prefix=page/1&keys_only=true").json();
  EXPECT_EQ(keys["entries"].size(), 11u);
  EXPECT_FALSE(keys["entries"][0].contains("value"));
  const HttpAnswer zipped =
      Ask("GET", "/v1/scan?prefix=page/", "", {"Accept-Encoding: gzip"});
  EXPECT_EQ(zipped.header("content-encoding"), "gzip");
}

TEST_F(HttpTest, FoldersAreSortedAndCounted) {
  for (const char* key :
       {"b/1", "b/2/x", "a/1", "/1", "", "z", "k::1", "%ff"}) {
    ASSERT_EQ(Ask("PUT", absl::StrCat("/v1/kv/dir/", key), "abc").status, 201);
  }
  const Json all = Ask("GET", "/v1/folders?prefix=dir/").json();
  EXPECT_EQ(all["folders"], Json::parse(R"([
      {"name": "dir//", "keys": 1, "exact": true},
      {"name": "dir/a/", "keys": 1, "exact": true},
      {"name": "dir/b/", "keys": 2, "exact": true}])"));
  EXPECT_EQ(all["keys"], Json::parse(R"([{"key": "dir/", "bytes": 3},
      {"key": "dir/k::1", "bytes": 3}, {"key": "dir/z", "bytes": 3},
      {"key": {"base64": "ZGlyL/8="}, "bytes": 3}])"));
  EXPECT_EQ(all["complete"], true);
  EXPECT_EQ(all["more"], false);

  const std::string page = "/v1/folders?prefix=dir/&delimiter=::&limit=5";
  const Json first = Ask("GET", page).json();
  EXPECT_THAT(first["folders"], IsEmpty());
  EXPECT_EQ(first["keys"].size(), 5u);
  const Json second =
      Ask("GET", page + "&cursor=" + first["cursor"].get<std::string>()).json();
  EXPECT_EQ(second["folders"],
            Json::parse(R"([{"name": "dir/k::", "keys": 1, "exact": true}])"));
  EXPECT_EQ(second["keys"].size(), 2u);
  EXPECT_TRUE(second["cursor"].is_null());
  EXPECT_EQ(Ask("GET", "/v1/folders?limit=1001").status, 400);
}

TEST_F(HttpTest, RangesAreReadCountedAndDeleted) {
  for (const char* key : {"/b", "/%ff%00", "/a", "/", "/%00", "/%ff", "0"}) {
    ASSERT_EQ(Ask("PUT", absl::StrCat("/v1/kv/order", key), "v").status, 201);
  }
  const auto keys_of = [](const std::string& query) {
    Json keys = Json::array();
    for (Json cursor = ""; cursor.is_string();) {
      Json page =
          Ask("GET", absl::StrCat("/v1/range?limit=2&", query,
                                  "&cursor=", cursor.get<std::string>()))
              .json();
      EXPECT_EQ(page["more"], page["cursor"].is_string()) << page;
      for (Json& entry : page["entries"]) keys.push_back(entry["key"]);
      cursor = page["cursor"];
    }
    return keys;
  };
  Json sorted = Json::parse(R"(["order/", "order/\u0000", "order/a", "order/b",
      {"base64": "b3JkZXIv/w=="}, {"base64": "b3JkZXIv/wA="}])");
  EXPECT_EQ(keys_of("prefix=order/"), sorted);
  std::reverse(sorted.begin(), sorted.end());
  EXPECT_EQ(keys_of("from=order/&to=order0&reverse&keys_only"), sorted);
  EXPECT_EQ(keys_of("prefix=order/&from=order/a&to=order/%ff"),
            Json::array({"order/a", "order/b"}));
  EXPECT_EQ(keys_of("from=order/a&to=order/a"), Json::array());

  Json page = Ask("GET", "/v1/range?from=order/a&to=order0&limit=1").json();
  EXPECT_EQ(page["entries"][0]["value"], "v");
  EXPECT_EQ(page["next_key"], "order/b");
  EXPECT_EQ(page["method"], "index");
  EXPECT_EQ(page["slow"], false);
  for (const char* query : {"from=b&to=a", "limit=0", "form=a", "cursor=x",
                            "stale=maybe", "from=%f"}) {
    EXPECT_EQ(Ask("GET", absl::StrCat("/v1/range?", query)).status, 400)
        << query;
  }

  EXPECT_EQ(Ask("GET", "/v1/range/count?prefix=order/").json()["count"], 6);
  EXPECT_EQ(Ask("DELETE", "/v1/range?from=order/").status, 400);
  EXPECT_EQ(Ask("DELETE", "/v1/range?prefix=order", "to=order/a").status, 400);
  EXPECT_EQ(Ask("DELETE", "/v1/range?prefix=order", "", {"If-Match: *"}).status,
            400);
  Json deleted = Ask("DELETE", "/v1/range?prefix=order/").json();
  EXPECT_EQ(deleted["deleted"], 6);
  EXPECT_EQ(deleted["more"], false);
  EXPECT_EQ(keys_of("prefix=order"), Json::array({"order0"}));
}

TEST_F(HttpTest, EveryWriteGivesAVersionForSessionReads) {
  const auto expect = [](const std::string& at_least,
                         const std::string& value) {
    for (int server = 0; server < cluster().size(); ++server) {
      const HttpAnswer read =
          AskAt(cluster().http_port(server), "GET",
                "/v1/kv/session?at_least=" + at_least, "", {});
      EXPECT_EQ(read.status, value.empty() ? 404 : 200) << read.body;
      EXPECT_EQ(read.status == 200 ? read.body : "", value);
      EXPECT_GE(std::stoull(read.header("kv739-at-least")),
                std::stoull(at_least));
    }
  };
  const auto floor = [](const HttpAnswer& written) {
    return written.header("kv739-at-least");
  };
  const auto version = [](const HttpAnswer& written) {
    return written.json()["results"][0]["version_string"].get<std::string>();
  };
  const std::string removal = R"([{"op": "delete", "key": "session"}]})";
  expect("0", "");
  expect(floor(Ask("PUT", "/v1/kv/session", "1")), "1");
  expect(floor(Ask("POST", "/v1/incr/session")), "2");
  expect(floor(Ask("DELETE", "/v1/kv/session")), "");
  expect(floor(Ask("DELETE", "/v1/kv/session")), "");
  expect(floor(Ask("POST", "/api/kv/session", "3")), "3");
  expect(version(Ask("POST", "/v1/batch", R"({"operations":)" + removal)), "");
  expect(floor(Ask("POST", "/v1/append/session", "4")), "4");
  expect(version(Commit(R"({"then":)" + removal)), "");

  // No replica has reached this version, so the leader responds.
  EXPECT_EQ(Ask("GET", "/v1/kv/session?at_least=18446744073709551614").status,
            404);
  for (const char* query :
       {"at_least", "at_least=-1", "at_least=1x", "stale=2"}) {
    EXPECT_EQ(Ask("GET", absl::StrCat("/v1/kv/session?", query)).status, 400)
        << query;
  }
  EXPECT_EQ(Ask("PUT", "/v1/kv/session?at_least=1").status, 400);
}

TEST_F(HttpTest, HistoryOfTheClusterAndOfOneServer) {
  const Json history = Ask("GET", "/v1/history").json();
  EXPECT_EQ(history["interval_seconds"], 10);
  ASSERT_FALSE(history["points"].empty());
  EXPECT_GT(history["points"].back()["memory_bytes"], 0);
  const Json one =
      Ask("GET", "/v1/history?seconds=10&server=" + cluster().address(0))
          .json()["points"];
  ASSERT_EQ(one.size(), 1u);
  EXPECT_EQ(one[0]["servers"], 1);
  EXPECT_EQ(Ask("GET", "/v1/history?server=elsewhere:1").status, 404);
  EXPECT_EQ(Ask("GET", "/v1/history?seconds=0").status, 400);
}

TEST_F(HttpTest, BatchesAnswerEachByItself) {
  const HttpAnswer answer = Ask("POST", "/v1/batch", R"({"operations": [
      {"op": "put", "key": "batch", "value": "a", "if_version": 7},
      {"op": "get", "key": "batch/none"},
      {"op": "append", "key": "batch/log", "value": {"base64": "AP8="}}]})");
  ASSERT_EQ(answer.status, 200) << answer.body;
  const Json results = answer.json()["results"];
  ASSERT_EQ(results.size(), 3u);
  EXPECT_EQ(results[0]["code"], "version_differs");
  EXPECT_EQ(results[1]["code"], "no_such_key");
  EXPECT_EQ(results[2]["code"], "ok");
  EXPECT_EQ(results[2]["existed"], false);
  const Json read =
      Ask("POST", "/v1/batch",
          R"({"operations": [{"op": "get", "key": "batch/log"}]})")
          .json();
  EXPECT_EQ(read["results"][0]["value"]["base64"], "AP8=");
  EXPECT_THAT(Ask("POST", "/v1/batch", R"({"operations": [{"op": "get"}]})")
                  .json()["message"]
                  .get<std::string>(),
              HasSubstr("operation 0: the field 'key' is missing"));
}

TEST_F(HttpTest, TheClusterAsTheCommandShowsIt) {
  const Json status = Ask("GET", "/v1/status").json();
  EXPECT_EQ(status["servers"].size(), 5u);
  EXPECT_EQ(status["groups"][0]["members"].size(), 5u);
  const auto command = RunCommand(
      {CommandProgram(), "-c", cluster().config(), "--json", "status"},
      kPatience);
  ASSERT_TRUE(command.ok()) << command.status();
  const Json theirs = Json::parse(command->output, nullptr, false);
  ASSERT_FALSE(theirs.is_discarded()) << command->output;
  for (const auto& [name, unused] : theirs.items()) {
    EXPECT_TRUE(status.contains(name)) << name;
  }
  EXPECT_EQ(status["cluster_id"], theirs["cluster_id"]);
  EXPECT_EQ(status["groups"][0]["leader"], theirs["groups"][0]["leader"]);

  const Json check = Ask("GET", "/v1/check").json();
  EXPECT_EQ(check["ok"], true) << check;
  EXPECT_EQ(check["groups"][0]["replicas"].size(), 5u);
  const Json map = Ask("GET", "/v1/map").json();
  // A new cluster may have changed its map meanwhile.
  EXPECT_GE(map["epoch"].get<int>(), status["epoch"].get<int>());
  EXPECT_EQ(map["slots"], Json::parse("[[0, 4095, 0]]"));
  EXPECT_EQ(Ask("GET", "/livez").body, "ok\n");
  EXPECT_TRUE(Eventually([] { return Ask("GET", "/readyz").status == 200; }));
  EXPECT_TRUE(Ask("GET", "/openapi.json").json()["paths"].contains("/v1/scan"));
}

// The routes of before /v1, with the examples that their clients were given.
TEST_F(HttpTest, OlderRoutesWithSentences) {
  const std::string world = "Hello Distributed World";
  for (const char* method : {"POST", "PUT"}) {
    const HttpAnswer stored =
        Ask(method, "/api/kv/my-key", world, {"Content-Type: text/plain"});
    EXPECT_EQ(stored.status, 200);
    EXPECT_EQ(stored.body,
              "Stored successfully. {Synchronous Replicas: [w1, w2, w3]}, "
              "{Asynchronous Replica: w4, w5}");
  }
  const HttpAnswer got = Ask("GET", "/api/kv/my-key");
  EXPECT_EQ(got.status, 200);
  EXPECT_EQ(got.body, "Value: Hello Distributed World (Source: w1)");
  EXPECT_EQ(Ask("GET", "/api/kv/missing").status, 404);

  const Json workers = Ask("GET", "/api/kv/workers").json();
  ASSERT_EQ(workers.size(), 5u);
  EXPECT_EQ(workers[0]["id"], "w1");
  EXPECT_EQ(workers[0]["server"], cluster().address(0));
  const Json page = Ask("GET", "/api/kv/worker/w4?limit=1000").json();
  EXPECT_THAT(page["entries"].dump(), HasSubstr("\"my-key\""));
  EXPECT_EQ(Ask("GET", "/api/kv/worker/w6").status, 404);
  // Keys with the names of other routes could not be read here again.
  EXPECT_EQ(Ask("POST", "/api/kv/workers", "x").status, 405);

  EXPECT_EQ(Ask("DELETE", "/api/kv/my-key").body, "Deleted successfully.");
  EXPECT_EQ(Ask("DELETE", "/api/kv/my-key").status, 404);
}

TEST_F(HttpTest, OlderRoutesWithJson) {
  const HttpAnswer set =
      Ask("POST", "/set", R"({"key":"key1","value":"value1"})",
          {"Content-Type: application/json"});
  EXPECT_EQ(set.status, 200) << set.body;
  const Json got = Ask("GET", "/get?key=key1").json();
  EXPECT_EQ(got["key"], "key1");
  EXPECT_EQ(got["value"], "value1");
  EXPECT_EQ(got["version"], set.json()["version"]);
  EXPECT_EQ(Ask("POST", "/set", R"({"key":"key1","value":"x","if_version":1})")
                .status,
            409);
  EXPECT_EQ(Ask("POST", "/set", R"({"key":"key1","value":"x","ttl":1})").status,
            400);
  EXPECT_EQ(Ask("DELETE", "/delete?key=key1").json()["existed"], true);
  EXPECT_EQ(Ask("DELETE", "/delete?key=key1").json()["existed"], false);
  EXPECT_EQ(Ask("GET", "/get?key=key1").status, 404);
}

TEST_F(HttpTest, TheMetricsPortHasNoKeys) {
  const uint16_t http = cluster().http_port(1);
  const uint16_t metrics = cluster().metrics_port(1);
  EXPECT_EQ(AskAt(http, "PUT", "/v1/kv/both", "x", {}).status / 100, 2);
  EXPECT_EQ(AskAt(metrics, "GET", "/v1/kv/both", "", {}).status, 404);
  for (const uint16_t port : {http, metrics}) {
    EXPECT_THAT(AskAt(port, "GET", "/metrics", "", {}).body,
                HasSubstr("raft_node_health 1"));
  }
}

TEST_F(HttpTest, RefusalsSayWhatToDo) {
  const auto expect = [](const HttpAnswer& answer, int status,
                         const std::string& code, const std::string& words) {
    EXPECT_EQ(answer.status, status) << answer.body;
    const Json json = answer.json();
    EXPECT_EQ(json["code"], code);
    EXPECT_THAT(json["message"].get<std::string>(), HasSubstr(words));
    EXPECT_FALSE(json["next"].get<std::string>().empty());
  };
  expect(Ask("GET", "/v1/kv/"), 400, "bad_request", "1 to 256 bytes");
  expect(Ask("GET", "/v1/kv/" + std::string(257, 'k')), 400, "bad_request",
         "has 257");
  expect(Ask("GET", "/v1/scan?limits=5"), 400, "bad_request", "'limits'");
  expect(Ask("PUT", "/v1/kv/long", std::string(1'024'001, 'x')), 413,
         "value_too_long", "the limit is 1024000");
  expect(Ask("PUT", "/v1/kv/long", std::string(3'000'000, 'x')), 413,
         "body_too_long", "longer than 1048576");
  expect(Ask("GET", "/v2"), 404, "no_such_path", "does not exist");
  expect(Ask("PATCH", "/v1/kv/a"), 405, "no_such_method", "GET, HEAD, PUT");
  expect(Ask("PUT", "/v1/kv/a", "x", {"Origin: http://evil.example"}), 403,
         "other_site", "cross-site");
  // Text of users stays text.
  const HttpAnswer odd = Ask("GET", "/get?%0d%0aX-Odd:1=%22%3Cb%3E");
  EXPECT_EQ(odd.status, 400);
  EXPECT_THAT(odd.header("x-odd"), IsEmpty());
}

// The last test, because it restarts a server of the shared cluster.
TEST_F(HttpTest, AServerThatIsDownIsNoWorkerAndMakesEvents) {
  const auto reported = [](const char* text) {
    const auto events =
        RunCommand({CommandProgram(), "-c", cluster().config(), "--json",
                    "events", "--type", "server,move"},
                   kPatience);
    const std::string json = events.ok() ? events->output : "";
    EXPECT_FALSE(absl::StrContains(json, R"("leader")")) << json;
    return absl::StrContains(
        json, absl::StrCat("server ", cluster().address(1), " is ", text));
  };
  const auto workers = [] { return Ask("GET", "/api/kv/workers").json(); };
  cluster().KillHard(1);
  ASSERT_TRUE(Eventually([&] { return reported("unreachable"); }));
  // The event can come from another server than the one that lists workers.
  ASSERT_TRUE(Eventually([&] { return workers().size() == 4; }));
  EXPECT_EQ(workers()[1]["id"], "w3");
  EXPECT_THAT(Ask("PUT", "/api/kv/k", "v").body,
              AllOf(HasSubstr("w3"), ::testing::Not(HasSubstr("w2"))));
  ASSERT_TRUE(cluster().Restart(1).ok());
  EXPECT_TRUE(Eventually([&] { return reported("reachable again"); }));
  EXPECT_TRUE(Eventually([&] { return workers().size() == 5; }));
}

}  // namespace
}  // namespace kv739::test
