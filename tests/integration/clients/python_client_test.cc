// The Python module: runs the programs of tests/integration/python.
#include <unistd.h>

#include <cstdlib>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "client/lib739kv.h"
#include "tests/integration/cluster/cluster_test.h"
#include "tests/support/process/paths.h"

namespace kv739::test {
namespace {

constexpr char kPython[] = "/usr/bin/python3";
constexpr char kPrograms[] = "tests/integration/python/";
constexpr char kExample[] = "client/examples/example.py";

// The interpreter in KV739_PYTHON. Without one: the system's Python, and the
// newest python3.N on PATH that is newer than Debian 12's and runs.
std::vector<std::string> Interpreters() {
  const char* const named = std::getenv("KV739_PYTHON");
  if (named != nullptr && *named != '\0') return {named};
  const char* const path = std::getenv("PATH");
  for (int minor = 40; minor > 11 && path != nullptr; --minor) {
    for (const absl::string_view directory : absl::StrSplit(path, ':')) {
      const std::string python = absl::StrCat(directory, "/python3.", minor);
      if (access(python.c_str(), X_OK) != 0) continue;
      const auto ran = RunCommand({python, "-c", "import ctypes"});
      if (ran.ok() && ran->code == 0) return {kPython, python};
    }
  }
  return {kPython};
}

class PythonClientTest : public SharedClusterTest {
 protected:
  static std::string Servers() {
    std::string servers;
    for (int i = 0; i < cluster().size(); ++i) {
      absl::StrAppend(&servers, cluster().address(i), " ");
    }
    return servers;
  }
  static std::vector<std::string> Environment() {
    return {"CLUSTER=" + cluster().config(), "SERVERS=" + Servers(),
            "PYTHONPATH=client/python",
            absl::StrCat("LD_LIBRARY_PATH=", BuildPath("client")),
            "PYTHONDONTWRITEBYTECODE=1"};
  }
  // A new cluster rejects a time to live until it has raised its feature level.
  static void WaitForFeatureLevel() {
    EXPECT_TRUE(Eventually([] {
      const auto ran = RunCommand(
          {kPython, "-c",
           "import kv739, sys; kv739.connect(sys.argv[1]).touch('level', 1)",
           cluster().config()},
          absl::Seconds(60), "", Environment());
      return ran.ok() && ran->code == 0;
    }));
  }
  static void Run(std::vector<std::string> arguments,
                  const std::string& python = Interpreters().front(),
                  absl::Duration timeout = absl::Seconds(240)) {
    SCOPED_TRACE(python);
    arguments.insert(arguments.begin(), python);
    const auto ran = RunCommand(arguments, timeout, "", Environment());
    ASSERT_TRUE(ran.ok()) << ran.status().message();
    EXPECT_EQ(ran->code, 0) << ran->output << ran->error;
  }
};

TEST_F(PythonClientTest, CallsThatWait) {
  WaitForFeatureLevel();
  for (const std::string& python : Interpreters()) {
    Run({"-X", "dev", std::string(kPrograms) + "client.py"}, python);
  }
}

TEST_F(PythonClientTest, CallsOfAsyncio) {
  WaitForFeatureLevel();
  for (const std::string& python : Interpreters()) {
    Run({"-X", "dev", std::string(kPrograms) + "asynchronous.py"}, python);
  }
}

TEST_F(PythonClientTest, ExpiryTransactionsWatchesAndLocks) {
  WaitForFeatureLevel();
  for (const std::string& python : Interpreters()) {
    for (const char* program : {"data_model.py", "data_model_async.py"}) {
      Run({"-X", "dev", absl::StrCat(kPrograms, program)}, python);
    }
  }
}

TEST_F(PythonClientTest, TheExampleRuns) {
  Run({kExample, cluster().config()});
}

TEST_F(PythonClientTest, TheInstalledModuleFindsItsLibrary) {
  const std::string prefix = cluster().dir() + "/prefix";
  for (const char* component : {"lib739kv", "python3-kv739"}) {
    const auto installed =
        RunCommand({CMAKE_PROGRAM, "--install", BuildPath("."), "--prefix",
                    prefix, "--component", component});
    ASSERT_TRUE(installed.ok()) << installed.status().message();
    ASSERT_EQ(installed->code, 0) << installed->error;
  }
  const auto ran = RunCommand(
      {kPython, "-c",
       "import kv739, importlib.metadata as m; print(m.version('kv739'))"},
      absl::Seconds(60), "",
      {"PYTHONPATH=" + prefix + "/" KV739_PYTHON_DIR, "LD_LIBRARY_PATH="});
  ASSERT_TRUE(ran.ok()) << ran.status().message();
  EXPECT_EQ(ran->code, 0) << ran->error;
  const std::string version(absl::StripAsciiWhitespace(ran->output));
  EXPECT_THAT(kv739_version(), ::testing::StartsWith(version + " ("));

  const auto beside_grpc = RunCommand(
      {"tests/integration/languages.sh", "Python, gRPC", cluster().address(0),
       "unused"},
      absl::Seconds(60), "",
      {"PYTHONPATH=" + prefix + "/" KV739_PYTHON_DIR, "LD_LIBRARY_PATH="});
  ASSERT_TRUE(beside_grpc.ok()) << beside_grpc.status().message();
  EXPECT_EQ(beside_grpc->code, 0) << beside_grpc->output << beside_grpc->error;
}

TEST_F(PythonClientTest, PipInstallsIt) {
  Run({absl::StrCat(kPrograms, "pip_install.py"), "BuiltLibraryTest"});
}

// ctest runs it as pip_source_test, with the label `long`.
TEST_F(PythonClientTest, DISABLED_PipCompilesTheLibrary) {
  Run({absl::StrCat(kPrograms, "pip_install.py"), "SourceTest"},
      Interpreters().front(), absl::Minutes(30));
}

// With Debian's interpreter, which has gRPC.
TEST_F(PythonClientTest, EveryServerServesKvStore) {
  Run({absl::StrCat(kPrograms, "kv_store.py")}, kPython);
}

TEST_F(PythonClientTest, AWriteWithoutAnAnswerIsUnknown) {
  WaitForFeatureLevel();
  const std::string output = cluster().dir() + "/outage.out";
  const std::string error = cluster().dir() + "/outage.err";
  auto started =
      Process::Start({.arguments = {Interpreters().front(),
                                    std::string(kPrograms) + "outage.py"},
                      .output = output,
                      .error = error,
                      .environment = Environment()});
  ASSERT_TRUE(started.ok()) << started.status().message();
  const std::unique_ptr<Process> program = *std::move(started);
  EXPECT_TRUE(Eventually(
      [&] { return ReadFile(output) == "ready\n" || !program->running(); }));
  for (int i = 0; i < cluster().size(); ++i) cluster().Pause(i);
  EXPECT_EQ(program->Wait(kPatience), 0) << ReadFile(error);
  for (int i = 0; i < cluster().size(); ++i) cluster().Resume(i);
  EXPECT_GE(cluster().WaitForLeader(cluster().only_group()), 0);
}

}  // namespace
}  // namespace kv739::test
