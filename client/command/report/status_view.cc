#include "client/command/report/status_view.h"

#include <algorithm>
#include <map>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/time/time.h"
#include "client/admin/report/outages.h"
#include "client/admin/report/size_view.h"
#include "client/admin/report/small_cluster.h"
#include "client/admin/report/status_json.h"
#include "client/admin/report/stuck_transactions.h"
#include "client/command/report/namespace_table.h"
#include "client/command/report/table.h"
#include "client/command/report/usage_view.h"
#include "kv/text/text.h"

namespace kv739::command {
namespace {

// A thousand groups say the same thing a thousand times; --json has it all.
constexpr size_t kShownProblems = 8;
constexpr size_t kShownOfLarge =
    3;  // problems, outages and groups with members
constexpr size_t kShownChanges = 16;
constexpr size_t kShownNamespaces = 10;
// With more groups or servers than these, the members of healthy groups are
// left out.
constexpr size_t kShownWholeGroups = 32;
constexpr size_t kShownWholeServers = 20;
// Each `backup create` into a new directory leaves a name.
constexpr size_t kShownSingleBackups = 3;

// What the cluster can still stand, in the words of the verdict line.
std::string Margin(const ClusterView& view) {
  if (admin::IsSingleServer(view)) return "single server, no redundancy";
  int least = view.groups.empty() ? 0 : view.groups.front().can_lose;
  for (const GroupView& group : view.groups) {
    if (group.state != "forming") least = std::min(least, group.can_lose);
  }
  return absl::StrCat("every group can lose ", Count(least, "server"));
}

std::string VerdictLine(const ClusterView& view, bool use_color) {
  const std::string problems = JoinSome(
      view.problems, view.servers.size() > kShownWholeServers ? kShownOfLarge
                                                              : kShownProblems);
  if (view.verdict == Verdict::kUnreachable) {
    return Paint("UNREACHABLE", Color::kRed, use_color) + ": " + problems;
  }
  const auto spares =
      std::count_if(view.servers.begin(), view.servers.end(),
                    [](const ServerView& server) { return server.spare; });
  const size_t left =
      std::ranges::count(view.servers, "left", &ServerView::membership);
  std::string line = absl::StrCat(
      "cluster ", HexId(view.cluster_id), " · epoch ", view.epoch, " · ",
      Count(view.servers.size() - left, "server"), " · ",
      Count(view.groups.size(), "group"),
      spares == 0 ? "" : absl::StrCat(", ", Count(spares, "spare")), " · ");
  if (view.verdict == Verdict::kOk) {
    return absl::StrCat(line, Paint("OK", Color::kGreen, use_color), ": ",
                        Margin(view));
  }
  return absl::StrCat(line, Paint("DEGRADED", Color::kRed, use_color), ": ",
                      problems);
}

std::string ZonesLine(const admin::ZonesView& zones) {
  return absl::StrCat(zones.names.size() == 1 ? "zone " : "zones ",
                      absl::StrJoin(zones.names, ", "),
                      zones.leader_zone.empty()
                          ? ""
                          : " (leaders prefer " + zones.leader_zone + ")",
                      ": ", zones.summary);
}

std::string GroupsText(const ClusterView& view, bool use_color) {
  using Align = Table::Align;
  Table table({{"GROUP", Align::kRight},
               {"LEADER"},
               {"TERM", Align::kRight},
               {"COMMIT", Align::kRight},
               {"LOG", Align::kRight},
               {"LOG SIZE", Align::kRight},
               {"SLOTS", Align::kRight},
               {"KEYS", Align::kRight},
               {"SIZE", Align::kRight},
               {"CAN LOSE", Align::kRight}});
  for (const GroupView& group : view.groups) {
    const bool led = !group.leader.empty();
    table.Add({absl::StrCat(group.id), group.LeaderText(),
               absl::StrCat(group.term), absl::StrCat(group.commit),
               led ? absl::StrCat(group.log_entries) : "-",
               led ? Bytes(group.log_bytes) : "-", absl::StrCat(group.slots),
               admin::KeysText(group.size), admin::BytesText(group.size),
               absl::StrCat(group.can_lose)},
              led ? Color::kNone : Color::kRed);
  }
  return table.Format(use_color);
}

// What is to be said of a member beside its numbers.
std::string NoteOf(const MemberView& member) {
  std::vector<std::string> notes;
  if (!member.reason.empty()) notes.push_back(member.reason);
  if (!member.fault.empty()) notes.push_back("not serving: " + member.fault);
  if (member.place == "joining") notes.push_back("joining");
  if (member.place == "leaving") notes.push_back("leaving");
  if (member.too_slow) notes.push_back("too slow");
  if (member.receiving.has_value()) {
    const admin::TransferView& t = *member.receiving;
    notes.push_back(absl::StrCat("receiving a snapshot: ", t.percent, " %, ",
                                 Bytes(t.bytes)));
  } else if (member.needs_snapshot) {
    notes.push_back("needs a snapshot");
  } else if (!member.behind.empty() && !member.too_slow) {
    notes.push_back("stalled: " + member.behind);
  }
  if (member.silent_ms > 0) {
    notes.push_back(absl::StrCat(
        "no response for ",
        absl::FormatDuration(absl::Trunc(absl::Milliseconds(member.silent_ms),
                                         absl::Milliseconds(100)))));
  }
  return absl::StrJoin(notes, "; ");
}

// Nothing is to be said of its members.
bool IsWhole(const GroupView& group) {
  return !group.leader.empty() && !group.changing &&
         std::all_of(group.members.begin(), group.members.end(),
                     [](const MemberView& member) {
                       return member.reachable && member.state != "missing" &&
                              member.place == "voter" && NoteOf(member).empty();
                     });
}

std::string MembersText(const ClusterView& view, bool use_color) {
  using Align = Table::Align;
  Table table({{"GROUP", Align::kRight},
               {"MEMBER"},
               {"ZONE", Align::kLeft, /*optional=*/true},
               {"STATE"},
               {"TERM", Align::kRight},
               {"COMMIT", Align::kRight},
               {"APPLIED", Align::kRight},
               {"LAG", Align::kRight},
               {"NOTE"}});
  const bool large = view.groups.size() > kShownWholeGroups ||
                     view.servers.size() > kShownWholeServers;
  std::map<std::string, std::string> zones;
  for (const ServerView& server : view.servers)
    zones[server.address] = server.zone;
  size_t left_out = 0;
  size_t troubled = 0;
  std::vector<GroupView> groups = view.groups;
  if (view.servers.size() > kShownWholeServers) {
    std::stable_partition(
        groups.begin(), groups.end(),
        [](const GroupView& group) { return group.leader.empty(); });
  }
  for (const GroupView& group : groups) {
    if (large && IsWhole(group)) {
      ++left_out;
      continue;
    }
    // The table of servers has the rest.
    if (view.servers.size() > kShownWholeServers && ++troubled > kShownOfLarge)
      continue;
    for (const MemberView& member : group.members) {
      const bool known = member.reachable && member.state != "missing";
      const auto number = [known](uint64_t n) {
        return known ? absl::StrCat(n) : std::string("-");
      };
      table.Add({absl::StrCat(group.id), member.server, zones[member.server],
                 member.state, number(member.term), number(member.commit),
                 number(member.applied),
                 member.lag.has_value() ? absl::StrCat(*member.lag) : "-",
                 NoteOf(member)},
                !known || !member.fault.empty() ? Color::kRed
                : member.place != "voter" || !member.behind.empty()
                    ? Color::kYellow
                    : Color::kNone);
    }
  }
  std::string text =
      left_out == view.groups.size() ? "" : table.Format(use_color);
  if (troubled > kShownOfLarge) {
    absl::StrAppend(&text, "members of ",
                    Count(troubled - kShownOfLarge, "more degraded group"),
                    " not shown (--json lists them)\n");
  }
  if (left_out > 0) {
    absl::StrAppend(&text, "members of ", Count(left_out, "healthy group"),
                    " not shown (--json lists them)\n");
  }
  return text;
}

std::string NoteOf(const admin::BackupView& backup) {
  if (backup.info.chain_lost) return "chain lost: needs a new base";
  if (!backup.delay.empty()) return "delayed: " + backup.delay;
  if (backup.info.point_unix_ms == 0) {
    return "began " + admin::AgeText(backup.age_seconds) + " ago";
  }
  return backup.problem.summary.empty() ? "" : "behind";
}

std::string BackupsText(const ClusterView& view, bool use_color) {
  Table table({{"BACKUP"},
               {"MODE"},
               {"KEYS"},
               {"NEWEST POINT"},
               {"AGE", Table::Align::kRight},
               {"NOTE"}});
  size_t single = 0;
  for (const admin::BackupView& backup : view.backups) {
    const kv::BackupInfo& info = backup.info;
    if (info.mode == kv::BackupInfo::Mode::kOnce &&
        ++single > kShownSingleBackups) {
      continue;
    }
    const bool has_point = info.point_unix_ms != 0;
    table.Add(
        {info.name, admin::ModeName(info.mode),
         backup.redacted       ? "-"
         : info.prefix.empty() ? "all"
                               : info.prefix + "*",
         has_point ? admin::UtcText(info.point_unix_ms) : "none",
         has_point ? admin::AgeText(backup.age_seconds) : "-", NoteOf(backup)},
        backup.problem.summary.empty() ? Color::kNone : Color::kRed);
  }
  std::string text = table.Format(use_color);
  if (single > kShownSingleBackups) {
    absl::StrAppend(&text, Count(single - kShownSingleBackups, "more backup"),
                    " not shown (--json lists them)\n");
  }
  return text;
}

// Closed keys and failing backups, each with what to do.
std::vector<std::string> BackupAdviceLines(const ClusterView& view) {
  std::vector<std::string> lines;
  const auto add = [&lines](const admin::BackupProblem& problem) {
    if (problem.summary.empty()) return;
    lines.push_back(absl::StrCat(problem.summary, ": ", problem.advice));
  };
  if (view.closed) {
    if (view.closed->has_restore() && !view.closed->has_standby()) {
      lines.push_back(admin::RestoreText(view.closed->restore()));
    }
    for (const auto& problem : admin::ClosedKeyProblems(*view.closed)) {
      add(problem);
    }
  }
  for (const admin::BackupView& backup : view.backups) add(backup.problem);
  return lines;
}

}  // namespace

std::string StatusText(const ClusterView& view, bool use_color) {
  std::string text = VerdictLine(view, use_color) + "\n";
  const auto add = [&](const std::string& line, Color color) {
    absl::StrAppend(&text, Paint(line, color, use_color), "\n");
  };
  const auto add_some = [&](const std::vector<std::string>& lines, size_t most,
                            const char* more, Color color) {
    for (size_t i = 0; i < std::min(lines.size(), most); ++i)
      add(lines[i], color);
    if (lines.size() > most)
      add("and " + Count(lines.size() - most, more), Color::kNone);
  };
  if (view.verdict != Verdict::kUnreachable) {
    add(HeadlineText(view), Color::kBold);
  } else {
    add("If the listed servers were replaced, `kv739 -c MEMBER member file` "
        "prints the current cluster file.",
        Color::kNone);
  }
  std::vector<std::string> outages;
  outages.reserve(view.outages.size());
  for (const Outage& one : view.outages) outages.push_back(OutageText(one));
  add_some(
      outages,
      view.servers.size() > kShownWholeServers ? kShownOfLarge : kShownProblems,
      "more outage", Color::kRed);
  std::vector<std::string> waiting;
  waiting.reserve(view.stuck_transactions.size());
  for (const admin::StuckTransaction& one : view.stuck_transactions)
    waiting.push_back(StuckText(one));
  add_some(waiting, kShownProblems, "more stuck transaction", Color::kRed);
  if (view.closed && view.closed->has_standby()) {
    add(admin::StandbyText(*view.closed), Color::kNone);
  }
  add_some(BackupAdviceLines(view), kShownProblems, "more failing backup",
           Color::kRed);
  if (!view.zones.names.empty()) {
    add(ZonesLine(view.zones),
        view.zones.survives ? Color::kNone : Color::kYellow);
  }
  add_some(view.changes, kShownChanges, "more change", Color::kYellow);
  for (const std::string& notice : view.notices) add(notice, Color::kYellow);
  if (!view.balancing_note.empty()) add(view.balancing_note, Color::kYellow);
  for (const MoveView& move : view.moves) {
    const bool stuck =
        StandsStill(move) || IsUnserved(move) || !move.blocked_by.empty();
    add(MoveText(move), stuck ? Color::kRed : Color::kYellow);
  }
  if (!view.groups.empty()) {
    absl::StrAppend(&text, "\n", GroupsText(view, use_color), "\n",
                    MembersText(view, use_color));
  }
  if (!view.namespaces.empty()) {
    absl::StrAppend(
        &text, "\n",
        NamespaceTable(view.namespaces, kShownNamespaces, use_color));
  }
  if (!view.backups.empty()) {
    absl::StrAppend(&text, "\n", BackupsText(view, use_color));
  }
  const bool someone_apart = std::any_of(
      view.servers.begin(), view.servers.end(), [](const ServerView& s) {
        return s.spare || !s.reachable ||
               (!s.membership.empty() && s.membership != "active");
      });
  if (const std::string usage = UsageText(view, use_color); !usage.empty()) {
    absl::StrAppend(&text, "\n", usage);
  } else if (view.groups.empty() || someone_apart) {
    absl::StrAppend(&text, "\n", ServersText(view, use_color));
  }
  uint32_t known = view.feature_level;
  for (const ServerView& server : view.servers) {
    known = std::max(known, server.feature_level);
  }
  if (known > 0) {
    absl::StrAppend(
        &text, "\nfeature level ", view.feature_level,
        known > view.feature_level
            ? absl::StrCat(" (rises when all servers support level ", known,
                           ")")
            : "",
        "\n");
  }
  return text;
}

std::string ServersText(const ClusterView& view, bool use_color) {
  using Align = Table::Align;
  Table table({{"SERVER"},
               {"ZONE", Align::kLeft, /*optional=*/true},
               {"STATE"},
               {"VERSION"},
               {"PID", Align::kRight},
               {"UPTIME", Align::kRight},
               {"CONSOLE"},
               {"METRICS"},
               {"NOTE"}});
  // By the reason, of which the start is the same for servers that wait.
  constexpr size_t kReasonStart = 32;
  std::map<std::string, size_t> unreachable;
  size_t left_out = 0;
  for (const ServerView& server : view.servers) {
    const bool up = server.reachable;
    if (!up && view.servers.size() > kShownWholeServers &&
        ++unreachable[server.reason.substr(0, kReasonStart)] > kShownProblems) {
      ++left_out;
      continue;
    }
    table.Add({server.address, server.zone, StateOf(server),
               up ? server.version : "-", up ? absl::StrCat(server.pid) : "-",
               up ? absl::FormatDuration(absl::Trunc(
                        absl::Seconds(server.uptime_seconds), absl::Seconds(1)))
                  : "-",
               server.console_url, server.metrics_url,
               up ? absl::StrJoin(server.problems, "; ") : server.reason},
              up && server.problems.empty() ? Color::kNone : Color::kRed);
  }
  if (left_out == 0) return table.Format(use_color);
  return absl::StrCat(table.Format(use_color), Count(left_out, "more server"),
                      " with such a note not shown (--json lists them)\n");
}

}  // namespace kv739::command
