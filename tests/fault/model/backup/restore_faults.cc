#include "tests/fault/model/backup/restore_faults.h"

#include <csignal>
#include <cstdio>
#include <filesystem>
#include <functional>
#include <optional>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/time/clock.h"
#include "tests/fault/model/backup/commands.h"
#include "tests/fault/model/calls.h"
#include "tests/fault/model/check.h"
#include "tests/fault/model/harness.h"
#include "tests/support/process/private_world.h"

namespace kv739::test {
namespace {

constexpr int kExitRejected = 1;
constexpr int kExitDamaged = 4;

absl::Status ExpectKeys(Client& client, const ScannedKeys& expected) {
  const absl::StatusOr<ScannedKeys> keys = ScanPrefix(client, "");
  if (!keys.ok() || *keys == expected) return keys.status();
  return absl::InternalError("a restore that failed has changed keys");
}

absl::Status CheckDamagedFile(const std::string& url, const Cluster& target,
                              const std::filesystem::path& file) {
  const std::string whole = ReadFile(file);
  const size_t at = RandomBelow(static_cast<int>(whole.size()));
  std::string flipped = whole;
  flipped[at] = static_cast<char>(~flipped[at]);
  const std::pair<const char*, std::optional<std::string>> damages[] = {
      {"flipped", flipped},
      {"truncated", whole.substr(0, at)},
      {"removed", std::nullopt}};
  const std::string name = file.filename();
  for (const auto& [kind, bytes] : damages) {
    std::filesystem::remove(file);
    if (bytes) WriteFile(file, *bytes);
    absl::Status status =
        RunKv739(target, {"backup", "verify", url}, kExitDamaged, {name});
    status.Update(
        RunKv739(target, {"restore", url, "--replace"}, kExitDamaged, {name}));
    if (status.ok()) continue;
    return absl::InternalError(absl::StrCat(name, " was ", kind, " (byte ", at,
                                            "): ", status.message()));
  }
  WriteFile(file, whole);
  return absl::OkStatus();
}

// Lets the restore run in short steps, so that it cannot pass the state that
// `reached` looks for. It is stopped afterwards.
absl::Status StepRestore(
    Process& restore, Cluster& target, const std::string& log,
    const std::function<bool(const v1::RunningRestore&)>& reached) {
  for (const absl::Duration end = Elapsed() + kCommandTimeout;
       restore.running() && Elapsed() < end;) {
    restore.Pause();
    const auto map = target.NewestMap();
    if (map.ok() && map->closed().has_restore()) {
      if (reached(map->closed().restore())) return absl::OkStatus();
      // Progress is noted every 3 s, so the writing must take longer than that.
      absl::SleepFor(absl::Milliseconds(250));
    }
    restore.Signal(SIGCONT);
    absl::SleepFor(absl::Milliseconds(2));
  }
  return absl::InternalError("the restore could not be interrupted:\n" +
                             ReadFile(log));
}

absl::Status RestartLeader(Cluster& cluster, uint64_t group) {
  const int leader = cluster.WaitForLeader(group);
  if (leader < 0) return absl::UnavailableError("the target has no leader");
  cluster.KillHard(leader);
  return cluster.Restart(leader);
}

}  // namespace

absl::Status CheckDamagedFiles(Cluster& target, Client& client) {
  const std::string url = target.dir() + "/damaged";
  for (const char* wrote : {"wrote a full copy", "wrote 1 change"}) {
    KV739_RETURN_IF_FAILED(
        RunKv739(target, {"backup", "create", url, "--keep-feed"}, 0, {wrote}));
    KV739_RETURN_IF_FAILED(RunKv739(target, {"put", "after", wrote}));
  }
  const absl::StatusOr<ScannedKeys> before = ScanPrefix(client, "");
  if (!before.ok()) return before.status();
  std::vector<std::filesystem::path> files;
  for (const auto& entry : std::filesystem::recursive_directory_iterator(url)) {
    if (entry.is_regular_file()) files.push_back(entry.path());
  }
  for (const std::filesystem::path& file : files) {
    KV739_RETURN_IF_FAILED(CheckDamagedFile(url, target, file));
  }
  KV739_RETURN_IF_FAILED(RunKv739(target, {"backup", "verify", url}));
  KV739_RETURN_IF_FAILED(ExpectKeys(client, *before));
  std::printf("each of %zu files was changed, truncated and removed\n",
              files.size());
  return absl::OkStatus();
}

absl::Status RestoreDespiteKills(const RestorePoint& point, Cluster& target,
                                 Client& client, bool kills_leaders) {
  const Words words = {"--json", "restore", point.url,
                       "--cut",  point.cut, "--replace"};
  const std::string log = target.dir() + "/restore.log";
  WriteFile(log, "");
  auto restore = StartKv739(target, words, log);
  if (!restore.ok()) return restore.status();
  if (kills_leaders) {
    KV739_RETURN_IF_FAILED(
        StepRestore(**restore, target, log,
                    [](const v1::RunningRestore&) { return true; }));
    KV739_RETURN_IF_FAILED(RestartLeader(target, 0));
  }
  uint32_t written = 0;
  KV739_RETURN_IF_FAILED(StepRestore(**restore, target, log,
                                     [&](const v1::RunningRestore& running) {
                                       written = running.next_slot();
                                       return written > 0;
                                     }));
  restore->reset();
  if (client.Get("row/1", 500).ok()) {
    return absl::InternalError("a half restored cluster has served a key");
  }

  restore = StartKv739(target, words, log);
  if (!restore.ok()) return restore.status();
  if (kills_leaders) {
    KV739_RETURN_IF_FAILED(
        RestartLeader(target, target.groups().rbegin()->first));
  }
  KV739_RETURN_IF_FAILED(AwaitSuccess(**restore, log));
  if (ReadFile(log).find("\"resumed\":true") == std::string::npos) {
    return absl::InternalError("the restore did not resume:\n" + ReadFile(log));
  }
  std::printf("a restore was killed after %u slots and resumed%s\n", written,
              kills_leaders ? ", while two leaders were killed" : "");
  return absl::OkStatus();
}

absl::Status CheckSmallDisk(const std::string& url) {
  constexpr uint64_t kMiB = 1 << 20;
  constexpr int kServer = 3;
  const auto disk = SmallDisk::Mount(192 * kMiB);
  if (!disk.ok()) return disk.status();
  ClusterOptions options{
      .settings = absl::StrCat(kTestSettings, "  disk_reserve_bytes: 32MiB\n")};
  options.places[kServer].data_dir = (*disk)->path() + "/data";
  Cluster target(std::move(options));
  KV739_RETURN_IF_FAILED(StartForDataModel(target));
  Clients clients;
  KV739_RETURN_IF_FAILED(OpenClients(target.config(), 1, &clients));
  // A server reports its free space from time to time.
  const auto await_dry_run = [&](int code) {
    absl::Status status;
    Eventually([&] {
      status = RunKv739(target, {"restore", url, "--dry-run"}, code);
      return status.ok();
    });
    return status;
  };
  KV739_RETURN_IF_FAILED((*disk)->FillUpTo((32 + 20) * kMiB));
  KV739_RETURN_IF_FAILED(await_dry_run(kExitRejected));
  const absl::StatusOr<std::string> message =
      ExpectKv739(target, {"restore", url}, kExitRejected,
                  {"the keys need about ", " MiB on " + target.address(kServer),
                   "can take only ", "nothing was written"});
  if (!message.ok()) return message.status();
  KV739_RETURN_IF_FAILED(ExpectKeys(*clients[0], {}));
  std::printf("a small disk:\n%s", message->c_str());
  (*disk)->MakeRoom();
  KV739_RETURN_IF_FAILED(await_dry_run(0));
  return RunKv739(target, {"restore", url});
}

}  // namespace kv739::test
