#include "tests/fault/model/backup/commands.h"

#include <optional>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "absl/time/clock.h"
#include "tests/fault/model/calls.h"

namespace kv739::test {
namespace {

Words CommandLine(const Cluster& cluster, Words words) {
  // After long pauses on a busy machine, the leaders delay the next cut.
  const int64_t timeout_ms = absl::ToInt64Milliseconds(kCommandTimeout) * 4 / 5;
  words.insert(words.begin(), {CommandProgram(), "-c", cluster.config(),
                               "--timeout", absl::StrCat(timeout_ms)});
  return words;
}

}  // namespace

absl::StatusOr<std::string> ExpectKv739(const Cluster& cluster,
                                        const Words& words, int code,
                                        const Words& texts) {
  const auto result = RunCommand(CommandLine(cluster, words), kCommandTimeout);
  if (!result.ok()) return result.status();
  std::string output = result->output + result->error;
  const auto fail = [&](const std::string& what) {
    return absl::InternalError(absl::StrCat(
        "`kv739 ", absl::StrJoin(words, " "), "` ", what, ":\n", output));
  };
  if (result->code != code) {
    return fail(
        absl::StrCat("exited with ", result->code, " instead of ", code));
  }
  for (const std::string& text : texts) {
    if (!absl::StrContains(output, text)) return fail("did not print " + text);
  }
  return output;
}

absl::StatusOr<std::unique_ptr<Process>> StartKv739(const Cluster& cluster,
                                                    const Words& words,
                                                    const std::string& log) {
  return Process::Start(
      {.arguments = CommandLine(cluster, words), .output = log, .error = log});
}

absl::Status AwaitSuccess(Process& process, const std::string& log) {
  const std::optional<int> code = process.Wait(kCommandTimeout);
  if (code == 0) return absl::OkStatus();
  return absl::InternalError(
      absl::StrCat("the command of ", log,
                   code ? absl::StrCat(" exited with ", *code) : " still runs",
                   ":\n", ReadFile(log)));
}

absl::StatusOr<std::vector<RestorePoint>> ListPoints(const Cluster& cluster,
                                                     const std::string& url) {
  const auto table = ExpectKv739(cluster, {"backup", "list", url, "--points"});
  if (!table.ok()) return table.status();
  std::vector<RestorePoint> points;
  for (const absl::string_view line : absl::StrSplit(*table, '\n')) {
    const Words cells = absl::StrSplit(line, ' ', absl::SkipEmpty());
    absl::Time date;
    if (cells.size() == 3 &&
        absl::ParseTime(absl::RFC3339_full, cells[1], &date, nullptr)) {
      points.push_back(
          {url, cells[0], cells[1], absl::ToUnixMillis(date), cells[2]});
    }
  }
  if (points.empty()) return absl::NotFoundError("no point in: " + *table);
  return points;
}

absl::StatusOr<ScannedKeys> ScanPrefix(Client& client,
                                       const std::string& prefix) {
  ScannedKeys keys;
  kv739_scan_cursor cursor = {};
  for (bool more = true; more;) {
    kv739_scan_result* page = nullptr;
    KV739_RETURN_IF_FAILED(StatusOfCall(
        "scan", kv739_client_scan(client.handle(), prefix.data(), prefix.size(),
                                  0, 0, &cursor, 0, &page)));
    for (size_t i = 0; i < kv739_scan_result_count(page); ++i) {
      size_t length = 0;
      const char* value = kv739_scan_result_value(page, i, &length);
      keys[kv739_scan_result_key(page, i, nullptr)] = {
          std::string(value, length), kv739_scan_result_version(page, i)};
    }
    more = kv739_scan_result_more(page) != 0;
    kv739_scan_result_free(page);
  }
  return keys;
}

int64_t UnixMillisNow() { return absl::ToUnixMillis(absl::Now()); }

}  // namespace kv739::test
