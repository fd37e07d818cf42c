// Requests of browsers that were led here, and of those who mean it.
#include "server/frontend/http/guard.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <unistd.h>

#include <fstream>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "kv/net/socket.h"
#include "server/frontend/http/host_names.h"

namespace kv739::http_frontend {
namespace {

using Access = Guard::Access;

class GuardTest : public ::testing::Test {
 protected:
  // The status of the refusal; 0: none.
  int Ask(Access access, http::Headers headers,
          const std::string& client = "127.0.0.1") {
    rules_.is_server = [](absl::string_view host) {
      return host == "db1.example.com";
    };
    http::Request request;
    request.method = method_;
    request.local = local_;
    request.client = client;
    request.headers = std::move(headers);
    const auto refusal = Guard(rules_).Refuse(request, access);
    return refusal ? refusal->status : 0;
  }

  GuardRules rules_;
  std::string method_ = "PUT";
  std::string local_ = "127.0.0.1";
};

TEST_F(GuardTest, AnswersToItsNamesAlone) {
  for (const char* host :
       {"localhost:8080", "LOCALHOST", "127.0.0.1:8080", "[::1]:8080",
        "10.1.2.3", "db1.example.com:8080", "DB1.example.com.", ""}) {
    EXPECT_EQ(Ask(Access::kRead, {{"host", host}}), 0) << host;
  }
  for (const char* host :
       {"evil.example:8080", "db1.example.com.evil.example",
        "127.0.0.1.evil.example", "localhost.evil.example"}) {
    EXPECT_EQ(Ask(Access::kRead, {{"host", host}}), 421) << host;
  }
  rules_.names = {"kv.example.com", "kv.default.svc:8443"};
  for (const char* host : {"KV.example.com", "kv.default.svc:8080"}) {
    EXPECT_EQ(Ask(Access::kRead, {{"host", host}}), 0) << host;
  }
}

TEST(HostNames, ShortAndFull) {
  const std::string hosts =
      absl::StrCat(testing::TempDir(), "hosts.", getpid());
  std::ofstream(hosts) << "127.0.0.1 localhost\n10.0.0.2 db2 # was db1\n"
                          "fd00::1\tDB1.example.com db1 # old\n";
  const std::vector<std::string> aliases =
      NamesInHostsFile("DB1", hosts.c_str());
  unlink(hosts.c_str());
  EXPECT_THAT(HostNamesFrom("DB1", aliases, {"a.example", "B.example"}),
              testing::UnorderedElementsAre("db1", "db1.example.com",
                                            "db1.a.example", "db1.b.example"));
  EXPECT_THAT(HostNamesFrom("db1.example.com", {}, {}),
              testing::UnorderedElementsAre("db1", "db1.example.com"));
}

TEST_F(GuardTest, PagesOfOtherSitesDoNotWrite) {
  const std::pair<std::string, std::string> host = {"host", "localhost:8080"};
  EXPECT_EQ(Ask(Access::kWrite, {host}), 0);
  EXPECT_EQ(Ask(Access::kWrite, {host, {"origin", "http://localhost:8080"}}),
            0);
  EXPECT_EQ(Ask(Access::kWrite, {host, {"sec-fetch-site", "same-origin"}}), 0);
  for (const char* origin : {"http://evil.example", "null",
                             "http://localhost:9999", "https://localhost"}) {
    EXPECT_EQ(Ask(Access::kWrite, {host, {"origin", origin}}), 403) << origin;
  }
  for (const char* site : {"cross-site", "same-site"}) {
    EXPECT_EQ(Ask(Access::kWrite, {host, {"sec-fetch-site", site}}), 403);
  }
  // What it reads its browser keeps from the page.
  EXPECT_EQ(Ask(Access::kRead, {host, {"origin", "http://evil.example"}}), 0);
}

TEST_F(GuardTest, OtherHostsOpenViewsButPagesOfOtherSitesDoNot) {
  EXPECT_EQ(Ask(Access::kHold, {}, "192.0.2.7"), 0);
  EXPECT_EQ(Ask(Access::kHold, {{"sec-fetch-site", "cross-site"}}), 403);
}

TEST_F(GuardTest, TheConsoleWritesThroughAProxyThatReplacesHost) {
  const std::pair<std::string, std::string> host = {"host", "127.0.0.1:8080"};
  const std::pair<std::string, std::string> origin = {"origin",
                                                      "http://kv.example.com"};
  EXPECT_EQ(Ask(Access::kWrite, {host, origin}), 403);
  EXPECT_EQ(
      Ask(Access::kWrite, {host, origin, {"sec-fetch-site", "same-origin"}}),
      0);
  rules_.names = {"kv.example.com"};
  EXPECT_EQ(Ask(Access::kWrite, {host, origin}), 0);
  EXPECT_EQ(
      Ask(Access::kWrite, {host, origin, {"sec-fetch-site", "same-site"}}),
      403);
  EXPECT_EQ(Ask(Access::kWrite, {host, {"origin", "http://kv.example.com:81"}}),
            403);
}

TEST_F(GuardTest, AdminCallsFollowTheSettingOfGrpc) {
  for (const char* method : {"GET", "PUT"}) {
    method_ = method;
    EXPECT_EQ(Ask(Access::kAdmin, {}), 0);
    EXPECT_EQ(Ask(Access::kAdmin, {{"sec-fetch-site", "cross-site"}}), 403);
    EXPECT_EQ(Ask(Access::kAdmin, {{"via", "1.1 proxy"}}), 403);
    EXPECT_EQ(Ask(Access::kAdmin, {}, "192.0.2.7"), 403);
  }
  rules_.trust.remote_admin = true;
  EXPECT_EQ(Ask(Access::kAdmin, {}, "192.0.2.7"), 403) << "it is a write";
  method_ = "GET";
  EXPECT_EQ(Ask(Access::kAdmin, {}, "192.0.2.7"), 0);
  method_ = "PUT";
  rules_.remote_writes = true;
  EXPECT_EQ(Ask(Access::kAdmin, {}, "192.0.2.7"), 0);
  rules_.trust.remote_admin = false;
  EXPECT_EQ(Ask(Access::kAdmin, {}, "192.0.2.7"), 403);
}

TEST_F(GuardTest, BehindARelayTheOwnHostIsLikeAnyOther) {
  rules_.trust.local = false;
  EXPECT_EQ(Ask(Access::kRead, {}), 0);
  EXPECT_EQ(Ask(Access::kWrite, {}), 403);
  rules_.remote_writes = true;
  EXPECT_EQ(Ask(Access::kWrite, {}), 0);
  EXPECT_EQ(Ask(Access::kAdmin, {}), 403);
}

TEST_F(GuardTest, KeysAreServedOnlyWhereTheServerListens) {
  struct Row {
    const char* setting;
    std::vector<std::string> binds;
    bool first, second, v6;  // served at 192.0.2.1, 192.0.2.2 and 2001:db8::1
  };
  for (const Row& row : std::vector<Row>{
           {"auto", {"127.0.0.1:1", ""}, false, false, false},
           {"auto", {"[::1]:1"}, false, false, false},
           {"auto", {"192.0.2.1:1"}, true, false, false},
           {"auto", {"[2001:db8::1]:1"}, false, false, true},
           {"auto", {"127.0.0.1:1", "192.0.2.2:2"}, false, true, false},
           {"auto", {"*:1"}, true, true, false},
           {"0.0.0.0", {"127.0.0.1:1"}, true, true, false},
           {"::", {"127.0.0.1:1"}, true, true, true},
           {"127.0.0.1", {"*:1"}, false, false, false}}) {
    SCOPED_TRACE(testing::Message() << row.setting << " " << row.binds[0]);
    rules_.addresses =
        server::HttpAddresses(row.setting, "192.0.2.1:1", row.binds);
    const auto serves = [this](const char* local) {
      local_ = local;
      return Ask(Access::kRead, {}) == 0;
    };
    EXPECT_TRUE(serves("127.0.0.1"));
    EXPECT_EQ(serves("192.0.2.1"), row.first);
    EXPECT_EQ(serves("192.0.2.2"), row.second);
    EXPECT_EQ(serves("2001:db8::1"), row.v6);
    EXPECT_EQ(rules_.addresses.ReachableFromNetwork(),
              row.first || row.second || row.v6);
  }
}

TEST_F(GuardTest, OtherHostsWriteOnlyIfTheyMay) {
  const http::Headers headers = {{"host", "db1.example.com"}};
  EXPECT_EQ(Ask(Access::kWrite, headers, "::1"), 0);
  EXPECT_EQ(Ask(Access::kWrite, headers, "192.0.2.7"), 403);
  EXPECT_EQ(Ask(Access::kWrite, headers, ""), 403);
  EXPECT_EQ(Ask(Access::kRead, headers, "192.0.2.7"), 0);
  // A proxy on this host speaks for others.
  EXPECT_EQ(Ask(Access::kWrite, {headers[0], {"x-forwarded-for", "192.0.2.7"}},
                "127.0.0.1"),
            403);
  rules_.remote_writes = true;
  EXPECT_EQ(Ask(Access::kWrite, headers, "192.0.2.7"), 0);
}

}  // namespace
}  // namespace kv739::http_frontend
