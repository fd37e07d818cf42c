// kv739-sim: runs worlds from seeds, many at a time, until one breaks.
//
//   kv739-sim --seeds 1-1000 --jobs 2      these worlds
//   kv739-sim --minutes 10                 as many as fit, from a random seed
//   kv739-sim --seed 7 --trace             one world, told in full
//   kv739-sim --seed 7 --shrink            a smaller world that breaks too
//
// Ends with 1 when a world broke, 0 otherwise, 2 for wrong arguments; the last
// line is a summary.
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/single_threaded.h>
#include <sys/time.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <chrono>
#include <csignal>
#include <fstream>
#include <iterator>
#include <map>
#include <random>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "absl/strings/escaping.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "raft/planted.h"
#include "raft/probe.h"
#include "server/log/logging.h"
#include "tests/simulation/world.h"
#include "tests/support/process/printed.h"

namespace {

using kv739::world::Fault;
using kv739::world::FaultName;
using kv739::world::kFaults;
using kv739::world::Kinds;
using kv739::world::Meetings;
using kv739::world::Options;
using kv739::world::Result;

using Clock = std::chrono::steady_clock;

struct Arguments {
  uint64_t first = 1;
  uint64_t last = 1;
  bool seeds_given = false;
  double minutes = 0;
  int jobs = 1;
  bool shrink = false;
  bool keep_going = false;
  bool verbose = false;
  std::string log_level = "off";
  std::string probes_file;
  Options options;
};

struct RareEvent {
  const char* name;
  uint64_t Result::*count;
};
constexpr RareEvent kRareEvents[] = {
    {"groups lost", &Result::lost_groups},
    {"fences forced", &Result::fences_forced},
    {"groups limited by disks", &Result::limited_groups},
    {"moves under heavy writes", &Result::heavy_moves},
    {"removals", &Result::removals},
    {"removals undone", &Result::removals_undone},
    {"groups shrunk", &Result::shrunk},
    {"groups grown", &Result::grown},
    {"leaders of group 0 deposed", &Result::deposed},
    {"zones lost", &Result::zone_losses},
    {"old copies moved", &Result::copies_moved},
    {"calls of clones rejected", &Result::copies_rejected},
    {"addresses changed", &Result::address_changes},
    {"writers slowed for a follower", &Result::slowed_writers},
    {"backlogs on limited links", &Result::backlogs},
    {"writes on full disks", &Result::writes_on_full_disks},
    {"application requests", &Result::answered},
    {"unanswered application requests", &Result::unanswered},
    {"transactions in one group", &Result::local_transactions},
    {"transactions across groups", &Result::decisions},
    {"keys expired", &Result::expired},
    {"watch events", &Result::watched},
    {"watches resumed", &Result::resumed},
    {"watches gone", &Result::gone},
    {"full backups", &Result::full_backups},
    {"incremental backups", &Result::incremental_backups},
    {"restore points", &Result::points},
    {"restore points pruned", &Result::pruned_points},
    {"views", &Result::views},
    {"views read twice", &Result::views_read},
    {"restores", &Result::restores},
    {"restores abandoned", &Result::abandoned},
    {"restores into new clusters", &Result::new_clusters},
    {"backups continued on older copies", &Result::copies_put_back},
    {"steps of standbys", &Result::steps},
    {"chains that they entered", &Result::chains_entered},
    {"their copies of all keys", &Result::rebuilds},
    {"their mismatches", &Result::mismatches},
    {"promotions", &Result::promotions},
    {"demotions", &Result::demotions},
    {"crashes of backups and restores", &Result::program_crashes},
    {"range pages by tag", &Result::tag_pages},
    {"range pages by index", &Result::index_pages},
    {"counted pages", &Result::counted_pages},
    {"range pages while an index is filled", &Result::filling_pages},
    {"range pages from all slots", &Result::slow_pages},
    {"index fills during moves", &Result::moving_fills},
    {"index keys swept", &Result::swept},
    {"session reads from followers", &Result::follower_reads},
    {"session reads from leaders", &Result::leader_reads},
    {"tokens handed over", &Result::handovers},
    {"writes over quota", &Result::over_quota},
    {"requests over a rate limit", &Result::over_limit},
    {"large values read", &Result::large_values},
    {"write-outs of buffers", &Result::write_outs},
    {"Redis commands", &Result::redis_commands},
    {"elements popped", &Result::popped_elements},
    {"messages received", &Result::messages},
    {"pages collected", &Result::collected_pages},
    {"locks and leases held", &Result::holds},
    {"keys deleted by range", &Result::range_deleted},
    {"writes in batches", &Result::batched_writes},
    {"updates that took a turn", &Result::turns},
};

// For each probe, rare event and pair of faults: whether the seed with this
// result has reached it. Resets the probes.
std::map<std::string, bool> TakeReached(const Result& result) {
  std::map<std::string, bool> reached;
  for (const RareEvent& event : kRareEvents) {
    reached[event.name] = result.*event.count > 0;
  }
  for (size_t pair = 0; pair < result.pairs.size(); ++pair) {
    reached[Meetings::NameOfPair(pair)] = result.pairs[pair];
  }
#ifdef KV739_PLANTED_BUGS
  for (auto* probe = kv739::Probe::first; probe != nullptr;
       probe = probe->next) {
    reached[probe->name] |= probe->reached.exchange(false);
  }
#endif
  return reached;
}
constexpr size_t kMaxProbes = 1024;

// Of one worker; in memory that it shares with the process that started it.
struct Tally {
  uint64_t current = 0;  // seed under way; 0: none
  uint64_t next = 0;     // seed for a new worker to continue with; 0: none
  uint64_t done = 0;
  uint64_t failed = 0;
  uint64_t first_failed = 0;
  uint64_t nanos = 0;  // simulated
  uint64_t cpu_nanos = 0;
  uint64_t operations = 0;
  uint64_t events = 0;
  uint64_t faults = 0;
  uint64_t crashes = 0;
  uint64_t joins = 0;
  // Of slots between groups.
  uint64_t moves = 0;
  uint64_t moves_taken = 0;
  uint64_t moves_given_up = 0;
  uint64_t moves_cancelled = 0;
  uint64_t moves_compared = 0;
  std::array<uint64_t, std::size(kRareEvents)> rare{};
  std::array<uint64_t, kMaxProbes> reached{};  // seeds, as in TakeReached()
};

// False if the file cannot be written.
bool ReportProbes(const Arguments& arguments, const Tally* tallies) {
  std::string lines;
  std::vector<std::string> missed;
  std::vector<std::string> met;
  for (size_t n = 0; const auto& [name, unused] : TakeReached({})) {
    uint64_t seeds = 0;
    for (int i = 0; i < arguments.jobs; ++i) seeds += tallies[i].reached.at(n);
    ++n;
    absl::StrAppend(&lines, seeds, " ", name, "\n");
    if (seeds == 0) {
      missed.push_back(name);
    } else if (name.contains(" met ")) {
      met.push_back(absl::StrCat(name, ": ", seeds));
    }
  }
  if (!met.empty()) {
    printf("kv739-sim: seeds in which %s\n", absl::StrJoin(met, ", ").c_str());
  }
  if (!missed.empty()) {
    printf("kv739-sim: not reached: %s\n", absl::StrJoin(missed, ", ").c_str());
  }
  if (arguments.probes_file.empty()) return true;
  std::ofstream file(arguments.probes_file);
  if (file << lines << std::flush) return true;
  perror(("kv739-sim: " + arguments.probes_file).c_str());
  return false;
}

// For example "groups lost: 2, removals: 1"; empty if none occurred.
std::string DescribeRareEvents(const Tally& tally) {
  std::string text;
  for (size_t i = 0; i < tally.rare.size(); ++i) {
    if (tally.rare[i] == 0) continue;
    absl::StrAppend(&text, text.empty() ? "" : ", ", kRareEvents[i].name, ": ",
                    tally.rare[i]);
  }
  return text;
}

// Limits for one seed. At a low priority it may get little CPU, so the wall
// time is only there to end a deadlock.
constexpr itimerval kMaxSeedCpuTime = {.it_value = {.tv_sec = 600}};
constexpr unsigned kMaxSeedSeconds = 2 * 3600;

constexpr char kUsage[] =
    "usage: kv739-sim [--seed N | --seeds A-B] [--minutes M] [--jobs J]\n"
    "                 [--seconds S] [--clients N] [--encrypt]\n"
    "                 [--with FAULTS] [--only FAULTS] [--without FAULTS]\n"
    "                 [--trace] [--shrink] [--keep-going] [--verbose]\n"
    "                 [--log LEVEL] [--probes FILE]\n";

[[noreturn]] void Usage(const std::string& what) {
  fprintf(stderr, "kv739-sim: %s\n%s", what.c_str(), kUsage);
  exit(2);
}

uint64_t Number(const std::string& text) {
  uint64_t number = 0;
  if (!absl::SimpleAtoi(text, &number)) Usage("not a number: " + text);
  return number;
}

Kinds FaultsOf(const std::string& names) {
  Kinds faults;
  for (absl::string_view name : absl::StrSplit(names, ',')) {
    bool known = name == "all";
    for (size_t i = 0; i < kFaults; ++i) {
      if (name != "all" && FaultName(static_cast<Fault>(i)) != name) continue;
      faults.set(i);
      known = true;
    }
    if (!known) Usage(absl::StrCat("no such fault: ", name));
  }
  return faults;
}

Arguments Parse(int argc, char** argv) {
  Arguments arguments;
  for (int i = 1; i < argc; ++i) {
    const std::string name = argv[i];
    auto value = [&]() -> std::string {
      if (i + 1 >= argc) Usage(name + " needs a value");
      return argv[++i];
    };
    if (name == "--seed") {
      arguments.first = arguments.last = Number(value());
      arguments.seeds_given = true;
    } else if (name == "--seeds") {
      const std::vector<std::string> range = absl::StrSplit(value(), '-');
      if (range.size() != 2) Usage("--seeds takes A-B");
      arguments.first = Number(range[0]);
      arguments.last = Number(range[1]);
      arguments.seeds_given = true;
    } else if (name == "--minutes") {
      if (!absl::SimpleAtod(value(), &arguments.minutes)) Usage("--minutes");
    } else if (name == "--jobs") {
      arguments.jobs = static_cast<int>(Number(value()));
    } else if (name == "--seconds") {
      arguments.options.seconds = static_cast<uint32_t>(Number(value()));
    } else if (name == "--without") {
      arguments.options.without |= FaultsOf(value());
    } else if (name == "--with") {
      arguments.options.with |= FaultsOf(value());
    } else if (name == "--only") {
      arguments.options.with |= FaultsOf(value());
      arguments.options.without.set();
    } else if (name == "--clients") {
      arguments.options.clients = static_cast<int>(Number(value()));
    } else if (name == "--encrypt") {
      arguments.options.encrypt = true;
    } else if (name == "--trace") {
      arguments.options.trace = true;
    } else if (name == "--shrink") {
      arguments.shrink = true;
    } else if (name == "--keep-going") {
      arguments.keep_going = true;
    } else if (name == "--verbose") {
      arguments.verbose = true;
    } else if (name == "--probes") {
      arguments.probes_file = value();
    } else if (name == "--log") {
      arguments.log_level = value();
    } else if (name == "--help") {
      fputs(kUsage, stdout);
      exit(0);
    } else {
      Usage("unknown argument " + name);
    }
  }
  if (!arguments.seeds_given && arguments.minutes > 0) {
    std::random_device device;
    arguments.first = uint64_t{device()} << 8;
    arguments.last = ~uint64_t{0} >> 1;
  }
  if (arguments.jobs < 1 || arguments.last < arguments.first)
    Usage("nothing to do");
  if (arguments.options.seconds < 8) Usage("--seconds: at least 8");
  return arguments;
}

std::string Again(const Options& options) {
  std::string text = absl::StrCat("kv739-sim --seed ", options.seed,
                                  " --seconds ", options.seconds);
  auto add = [&text](absl::string_view name, const Kinds& of) {
    if (of.none()) return;
    std::string names;
    for (size_t i = 0; i < kFaults; ++i) {
      if (!of[i]) continue;
      absl::StrAppend(&names, names.empty() ? "" : ",",
                      FaultName(static_cast<Fault>(i)));
    }
    absl::StrAppend(&text, " ", name, " ", of.all() ? "all" : names);
  };
  add("--with", options.with);
  add("--without", options.without);
  if (options.encrypt) absl::StrAppend(&text, " --encrypt");
  if (options.clients > 0)
    absl::StrAppend(&text, " --clients ", options.clients);
  return text;
}

void Tell(const Options& options, const Result& result) {
  printf("seed %llu broke at %.3f s: %s\n  %s\n  again: %s --trace\n",
         static_cast<unsigned long long>(options.seed),
         static_cast<double>(result.nanos) / 1e9,
         absl::CEscape(result.failure).c_str(), result.profile.c_str(),
         Again(options).c_str());
  if (!options.trace) {
    // The newest ones tell most.
    std::vector<std::string> lines = absl::StrSplit(result.last, '\n');
    const size_t first = lines.size() > 40 ? lines.size() - 40 : 0;
    for (size_t i = first; i < lines.size(); ++i)
      printf("%s\n", lines[i].c_str());
  }
  fflush(stdout);
}

uint64_t CpuNanos() {
  timespec now;
  clock_gettime(CLOCK_PROCESS_CPUTIME_ID, &now);
  return static_cast<uint64_t>(now.tv_sec) * 1'000'000'000 +
         static_cast<uint64_t>(now.tv_nsec);
}

// The seeds first, first + step, ... until the time is up or one breaks.
void Work(const Arguments& arguments, uint64_t first, uint64_t step,
          Clock::time_point end, const volatile uint64_t* stop, Tally* tally) {
  const uint64_t cpu = tally->cpu_nanos;
  const uint64_t cpu_start = CpuNanos();
  for (uint64_t seed = first; seed <= arguments.last; seed += step) {
    if (arguments.minutes > 0 && Clock::now() >= end) break;
    if (*stop != 0 && !arguments.keep_going) break;
    // Once a backup has started a thread, locks and reference counts stay slow.
    if (seed != first && __libc_single_threaded == 0) {
      tally->next = seed;
      break;
    }
    Options options = arguments.options;
    options.seed = seed;
    tally->current = seed;
    // One that does not come to an end is broken too.
    setitimer(ITIMER_PROF, &kMaxSeedCpuTime, nullptr);
    alarm(kMaxSeedSeconds);
    const Result result = Simulate(options);
    ++tally->done;
    tally->nanos += result.nanos;
    tally->operations += result.done;
    tally->events += result.events;
    tally->faults += result.faults;
    tally->crashes += result.crashes;
    tally->joins += result.joins;
    tally->moves += result.moves;
    tally->moves_taken += result.moves_taken;
    tally->moves_given_up += result.moves_given_up;
    tally->moves_cancelled += result.moves_cancelled;
    tally->moves_compared += result.moves_compared;
    for (size_t i = 0; i < tally->rare.size(); ++i) {
      tally->rare[i] += result.*kRareEvents[i].count;
    }
    for (size_t n = 0; const auto& [name, reached] : TakeReached(result)) {
      tally->reached.at(n++) += reached ? 1 : 0;
    }
    tally->cpu_nanos = cpu + CpuNanos() - cpu_start;
    if (arguments.verbose || options.trace) {
      printf(
          "seed %llu digest %016llx: %llu done, %llu unknown, %llu refused, "
          "%llu leaders, %llu crashes, %llu joins, epoch %llu, %llu hashes, "
          "%llu swapped, %llu deleted, %llu undecided, %llu rests, %llu "
          "events, %llu moves, %llu taken over, "
          "%.1f s | "
          "%s\n",
          static_cast<unsigned long long>(seed),
          static_cast<unsigned long long>(result.digest),
          static_cast<unsigned long long>(result.done),
          static_cast<unsigned long long>(result.unknown),
          static_cast<unsigned long long>(result.refused),
          static_cast<unsigned long long>(result.leaders),
          static_cast<unsigned long long>(result.crashes),
          static_cast<unsigned long long>(result.joins),
          static_cast<unsigned long long>(result.epochs),
          static_cast<unsigned long long>(result.hashes),
          static_cast<unsigned long long>(result.swapped),
          static_cast<unsigned long long>(result.deleted),
          static_cast<unsigned long long>(result.undecided),
          static_cast<unsigned long long>(result.rests),
          static_cast<unsigned long long>(result.events),
          static_cast<unsigned long long>(result.moves),
          static_cast<unsigned long long>(result.moves_taken),
          static_cast<double>(result.nanos) / 1e9, result.profile.c_str());
      fflush(stdout);
    }
    if (result.failure.empty()) continue;
    if (tally->failed++ == 0) tally->first_failed = seed;
    Tell(options, result);
    if (!arguments.keep_going) break;
  }
  tally->current = 0;
}

// Starts workers until each has come to its end; one that died in the middle of
// a seed (a broken invariant ends the process) has broken that seed.
int RunAll(const Arguments& arguments) {
  const auto begin = Clock::now();
  const auto end =
      begin + std::chrono::duration_cast<Clock::duration>(
                  std::chrono::duration<double>(arguments.minutes * 60));
  const size_t bytes = sizeof(Tally) * arguments.jobs + sizeof(uint64_t);
  void* const memory = mmap(nullptr, bytes, PROT_READ | PROT_WRITE,
                            MAP_SHARED | MAP_ANONYMOUS, -1, 0);
  if (memory == MAP_FAILED) {
    perror("kv739-sim: mmap");
    return 2;
  }
  auto* const stop = static_cast<uint64_t*>(memory);
  auto* const tallies = reinterpret_cast<Tally*>(stop + 1);
  std::vector<pid_t> workers(arguments.jobs, -1);
  auto start = [&](int i, uint64_t first) {
    fflush(stdout);
    workers[i] = fork();
    if (workers[i] != 0) return;
    prctl(PR_SET_PDEATHSIG, SIGKILL);
    Work(arguments, first, arguments.jobs, end, stop, &tallies[i]);
    fflush(stdout);
    _exit(0);
  };
  for (int i = 0; i < arguments.jobs; ++i) start(i, arguments.first + i);
  for (int running = arguments.jobs; running > 0;) {
    int status = 0;
    const pid_t pid = wait(&status);
    const auto it = std::find(workers.begin(), workers.end(), pid);
    if (it == workers.end()) continue;
    const auto i = static_cast<int>(it - workers.begin());
    Tally& tally = tallies[i];
    if (tally.failed > 0) *stop = 1;
    if (const uint64_t seed = std::exchange(tally.next, 0); seed != 0) {
      start(i, seed);
      continue;
    }
    if (const uint64_t seed = tally.current; seed != 0) {
      Options options = arguments.options;
      options.seed = seed;
      printf(
          "seed %llu broke: the process died of signal %d\n  again: %s "
          "--trace\n",
          static_cast<unsigned long long>(seed),
          WIFSIGNALED(status) ? WTERMSIG(status) : 0, Again(options).c_str());
      if (tally.failed++ == 0) tally.first_failed = seed;
      tally.current = 0;
      *stop = 1;
      if (arguments.keep_going) {
        start(i, seed + arguments.jobs);
        continue;
      }
    }
    --running;
  }
  Tally all;
  for (int i = 0; i < arguments.jobs; ++i) {
    all.done += tallies[i].done;
    all.failed += tallies[i].failed;
    all.nanos += tallies[i].nanos;
    all.cpu_nanos += tallies[i].cpu_nanos;
    all.operations += tallies[i].operations;
    all.events += tallies[i].events;
    all.faults += tallies[i].faults;
    all.crashes += tallies[i].crashes;
    all.joins += tallies[i].joins;
    all.moves += tallies[i].moves;
    all.moves_taken += tallies[i].moves_taken;
    all.moves_given_up += tallies[i].moves_given_up;
    all.moves_cancelled += tallies[i].moves_cancelled;
    all.moves_compared += tallies[i].moves_compared;
    for (size_t k = 0; k < all.rare.size(); ++k)
      all.rare[k] += tallies[i].rare[k];
    if (tallies[i].first_failed != 0 &&
        (all.first_failed == 0 || tallies[i].first_failed < all.first_failed)) {
      all.first_failed = tallies[i].first_failed;
    }
  }
  const double wall =
      std::chrono::duration<double>(Clock::now() - begin).count();
  if (const std::string rare = DescribeRareEvents(all); !rare.empty()) {
    printf("kv739-sim: %s\n", rare.c_str());
  }
  const bool reported = ReportProbes(arguments, tallies);
  if (all.moves > 0) {
    printf(
        "kv739-sim: %llu moves of slots: %llu taken over (%llu compared), %llu "
        "given up, %llu cancelled\n",
        static_cast<unsigned long long>(all.moves),
        static_cast<unsigned long long>(all.moves_taken),
        static_cast<unsigned long long>(all.moves_compared),
        static_cast<unsigned long long>(all.moves_given_up),
        static_cast<unsigned long long>(all.moves_cancelled));
  }
  printf(
      "kv739-sim: %llu seeds, %llu broke%s, %.0f simulated s, %.0f per "
      "second and core, %llu operations, %llu faults, %llu crashes, %llu "
      "joins, %.1f s\n",
      static_cast<unsigned long long>(all.done),
      static_cast<unsigned long long>(all.failed),
      all.failed > 0 ? absl::StrCat(" (first ", all.first_failed, ")").c_str()
                     : "",
      static_cast<double>(all.nanos) / 1e9,
      all.cpu_nanos == 0
          ? 0.0
          : static_cast<double>(all.nanos) / static_cast<double>(all.cpu_nanos),
      static_cast<unsigned long long>(all.operations),
      static_cast<unsigned long long>(all.faults),
      static_cast<unsigned long long>(all.crashes),
      static_cast<unsigned long long>(all.joins), wall);
  return all.failed > 0 ? 1 : reported ? 0 : 2;
}

// In a process of its own: a broken invariant ends it.
bool Breaks(const Options& options) {
  fflush(stdout);
  const pid_t pid = fork();
  if (pid == 0) {
    prctl(PR_SET_PDEATHSIG, SIGKILL);
    if (freopen("/dev/null", "w", stderr) == nullptr) _exit(1);
    _exit(Simulate(options).failure.empty() ? 0 : 1);
  }
  int status = 0;
  waitpid(pid, &status, 0);
  return !WIFEXITED(status) || WEXITSTATUS(status) != 0;
}

// Turns kinds of faults off one after the other, then takes clients and time
// away, as long as the seed still breaks.
int Shrink(Arguments arguments) {
  Options& options = arguments.options;
  options.seed = arguments.first;
  options.trace = false;
  if (!Breaks(options)) {
    printf("kv739-sim: seed %llu does not break\n",
           static_cast<unsigned long long>(options.seed));
    return 0;
  }
  auto attempt = [&](Options smaller) {
    if (!Breaks(smaller)) return false;
    options = smaller;
    return true;
  };
  const auto profile = DrawProfile(options);
  for (size_t i = 0; i < kFaults; ++i) {
    if (!profile.faults[i]) continue;
    Options smaller = options;
    smaller.with.reset(i);
    smaller.without.set(i);
    attempt(smaller);
  }
  for (int clients = 1; clients < profile.clients; ++clients) {
    Options smaller = options;
    smaller.clients = clients;
    if (attempt(smaller)) break;
  }
  for (bool shorter = true; shorter && options.seconds > 10;) {
    Options smaller = options;
    smaller.seconds = std::max(8u, options.seconds * 3 / 4);
    shorter = attempt(smaller);
  }
  Arguments last = arguments;
  last.last = last.first;
  last.minutes = 0;
  last.jobs = 1;
  return RunAll(last);
}

}  // namespace

int main(int argc, char** argv) {
  const Arguments arguments = Parse(argc, argv);
  kv739::server::LogOptions log;
  log.level = arguments.log_level == "off" ? "error" : arguments.log_level;
  if (!kv739::server::StartLogging(log).ok()) Usage("--log");
  return kv739::test::ExitPrinted(arguments.shrink ? Shrink(arguments)
                                                   : RunAll(arguments));
}
