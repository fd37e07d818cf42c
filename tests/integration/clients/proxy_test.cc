// The proxy configurations of docs/guides/http.md, in real nginx and haproxy.
#include <memory>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "tests/integration/cluster/cluster_test.h"
#include "tests/support/process/paths.h"
#include "tests/support/process/tcp.h"

namespace kv739::test {
namespace {

using ::testing::EndsWith;
using ::testing::HasSubstr;

class ProxyTest : public ClusterTest {
 protected:
  // The first block of that language in the page's section on proxies.
  static std::string Block(const std::string& language) {
    const std::string page = ReadFile("docs/guides/http.md");
    const std::string fence = absl::StrCat("```", language, "\n");
    const size_t start = page.find(fence, page.find("## Behind a proxy"));
    EXPECT_NE(start, std::string::npos) << language;
    if (start == std::string::npos) return "";
    const size_t text = start + fence.size();
    return page.substr(text, page.find("```", text) - text);
  }

  void SetUp() override {
    ASSERT_NO_FATAL_FAILURE(StartCluster(3, kTestSettings + Block("yaml")));
  }

  std::string WithTestAddresses(const std::string& block) {
    const auto server = [this](int i) {
      return absl::StrCat("127.0.0.1:", cluster().http_port(i));
    };
    return absl::StrReplaceAll(block, {{"db1:8080", server(0)},
                                       {"db2:8080", server(1)},
                                       {"db3:8080", server(2)},
                                       {"listen 80", "listen " + Address()},
                                       {"bind :80", "bind " + Address()}});
  }
  std::string Address() const { return absl::StrCat("127.0.0.1:", ports_[0]); }

  void StartProxy(std::vector<std::string> command) {
    const std::string log = cluster().dir() + "/proxy.log";
    auto proxy = Process::Start(
        {.arguments = std::move(command), .output = log, .error = log});
    ASSERT_TRUE(proxy.ok()) << proxy.status();
    proxy_ = *std::move(proxy);
    ASSERT_TRUE(Eventually([&] {
      return !proxy_->running() || HttpGet(ports_[0], "/kv/readyz").ok();
    }));
    ASSERT_TRUE(proxy_->running()) << ReadFile(log);
  }

  // The body, a blank and the status.
  std::string Curl(const std::string& path,
                   std::vector<std::string> more = {}) {
    more.insert(
        more.begin(),
        {"/usr/bin/env", "curl", "-sS", "--noproxy", "*", "-w", " %{http_code}",
         "--connect-to", "::" + Address(), "http://kv.example.com/kv/" + path});
    const auto ran = RunCommand(more);
    return ran.ok() ? ran->error + ran->output : ran.status().ToString();
  }

  void UseKeysAndConsole() {
    const auto client = OpenClient();
    EXPECT_EQ(
        Curl("v1/kv/http%3A%2F%2Fx%2F..%2Fy%3Fz%2541",
             {"-X", "PUT", "-d", "odd", "-H", "Origin: http://kv.example.com"}),
        " 201");
    EXPECT_EQ(client->Get("http://x/../y?z%41").seen, "odd");
    EXPECT_THAT(Curl("v1/scan?prefix=http%3A%2F%2F"), HasSubstr("\"odd\""));

    const std::string largest = cluster().dir() + "/largest";
    WriteFile(largest, std::string(KV739_MAX_VALUE, 'x'));
    EXPECT_EQ(Curl("v1/kv/largest", {"-T", largest}), " 201");

    EXPECT_THAT(Curl("v1/kv/k", {"-X", "PUT", "-d", "1", "-H",
                                 "Origin: http://evil.example"}),
                HasSubstr("other_site"));
    EXPECT_THAT(Curl("v1/kv/k", {"-H", "Host: evil.example"}),
                EndsWith(" 421"));

    EXPECT_THAT(Curl("console.js"), EndsWith(" 200"));
    constexpr int kNoBrowser = 77;
    const auto console = RunCommand(
        {"/usr/bin/env", "node", "tests/integration/console/console.mjs",
         Address() + "/kv", "keys"},
        absl::Seconds(120));
    ASSERT_TRUE(console.ok()) << console.status();
    EXPECT_THAT(console->code, ::testing::AnyOf(0, kNoBrowser))
        << console->error;
  }

  const Ports ports_{1};
  std::unique_ptr<Process> proxy_;
};

TEST_F(ProxyTest, Nginx) {
  const std::string dir = cluster().dir();
  std::string config =
      "daemon off; master_process off; pid nginx.pid; events {}\n"
      "http { access_log off;\n";
  for (const char* kind :
       {"client_body", "proxy", "fastcgi", "uwsgi", "scgi"}) {
    absl::StrAppend(&config, kind, "_temp_path ", kind, ";\n");
  }
  absl::StrAppend(&config, WithTestAddresses(Block("nginx")), "}\n");
  WriteFile(dir + "/nginx.conf", config);
  ASSERT_NO_FATAL_FAILURE(
      StartProxy({ToolPath("nginx"), "-p", dir, "-c", "nginx.conf"}));
  UseKeysAndConsole();
}

TEST_F(ProxyTest, Haproxy) {
  const std::string config = cluster().dir() + "/haproxy.cfg";
  WriteFile(config,
            "global\n  maxconn 100\n" + WithTestAddresses(Block("haproxy")));
  ASSERT_NO_FATAL_FAILURE(
      StartProxy({ToolPath("haproxy"), "-db", "-f", config}));
  UseKeysAndConsole();
}

}  // namespace
}  // namespace kv739::test
