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
#include "server/os/listen_address.h"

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
    request.client = client;
    request.headers = std::move(headers);
    const auto refusal = Guard(rules_).Refuse(request, access);
    return refusal ? refusal->status : 0;
  }

  GuardRules rules_;
  std::string method_ = "PUT";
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

TEST_F(GuardTest, TheAddressOfACallerDoesNotCount) {
  for (const char* client : {"127.0.0.1", "192.0.2.7"}) {
    for (const Access access :
         {Access::kRead, Access::kWrite, Access::kAdmin}) {
      rules_.access = std::make_shared<server::Access>();
      EXPECT_EQ(Ask(access, {{"via", "1.1 proxy"}}, client), 0);
      rules_.access =
          std::make_shared<server::Access>(server::TlsMode::kRequire, nullptr);
      EXPECT_EQ(Ask(access, {}, client), 401);
    }
  }
}

TEST_F(GuardTest, PagesOfOtherSitesMakeNoAdminCalls) {
  for (const char* method : {"GET", "PUT"}) {
    method_ = method;
    EXPECT_EQ(Ask(Access::kAdmin, {{"sec-fetch-site", "cross-site"}}), 403);
  }
}

TEST(HttpAddresses, AreThoseOfTheServerUnlessTheyAreSet) {
  using ::testing::ElementsAre;
  const auto hosts = [](const char* setting, const char* bind) {
    return server::HttpAddresses(setting, "192.0.2.1:1", {bind, ""}).hosts();
  };
  EXPECT_THAT(hosts("auto", "127.0.0.1:1"), ElementsAre("127.0.0.1"));
  EXPECT_THAT(hosts("auto", "192.0.2.1:1"),
              ElementsAre("127.0.0.1", "192.0.2.1"));
  EXPECT_THAT(hosts("auto", "*:1"), ElementsAre("0.0.0.0"));
  EXPECT_THAT(hosts("127.0.0.1", "*:1"), ElementsAre("127.0.0.1"));
}

}  // namespace
}  // namespace kv739::http_frontend
