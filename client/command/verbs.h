// The verbs. Each runs to its end and returns an exit code; arguments are
// already checked for form.
#ifndef KV739_CLIENT_COMMAND_VERBS_H_
#define KV739_CLIENT_COMMAND_VERBS_H_

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "client/command/base/context.h"
#include "kv/net/principal.h"

namespace kv739::command {

// ---- key_verbs.cc ----

// Of a lib739kv error code.
ExitCode ExitOf(int code);

// ---- scan_verb.cc ----

struct ScanArguments {
  std::string prefix;
  bool keys_only = false;
  uint64_t limit = 0;  // 0: all
  bool nul = false;    // bytes as they are, each followed by NUL
  bool stale = false;
};
// Page by page, in the store's order, or sorted on a terminal; none is no
// failure.
int Scan(Context& context, const ScanArguments& arguments);

// [from, to); an empty bound is no bound.
struct KeyBounds {
  std::string from;
  std::string to;
};
// In key order; `arguments.prefix` is not used.
int ListRange(Context& context, const ScanArguments& arguments,
              const KeyBounds& bounds, bool reverse);

// ---- delete_prefix.cc ----

struct DeletePrefixArguments {
  std::string prefix;  // empty: all keys
  bool yes = false;    // do not ask
  bool dry_run = false;
  std::optional<KeyBounds> range;  // instead of the prefix
};
// Not atomic. Finding no key is no failure.
int DeletePrefix(Context& context, const DeletePrefixArguments& arguments);

// ---- cluster_verbs.cc ----

int Status(Context& context, bool wait);
int ServerList(Context& context);
int ServerDie(Context& context, const std::string& address, bool now);
int LeaderMove(Context& context, uint64_t group, const std::string& to);
// An empty `zone` ends the preference.
int LeaderPrefer(Context& context, const std::string& zone);
// Without a key: slots by group.
int Ring(Context& context, const std::optional<std::string>& key);

// ---- member_verbs.cc ----

int MemberList(Context& context);
// Takes the voters of a group to `servers`, and waits for it or not.
int MemberSet(Context& context, uint64_t group,
              std::vector<std::string> servers, bool wait);
int ServerStart(Context& context, const std::string& address, bool is_new,
                const std::string& zone = "");

// ---- leave_verb.cc ----

struct LeaveArguments {
  bool no_wait_stop = false;  // return before the processes have exited
  bool dry_run = false;
  bool undo = false;
};
int ServerLeave(Context& context, const std::vector<std::string>& servers,
                const LeaveArguments& arguments);

// ---- move_verbs.cc ----

// Takes slots ("17", "0-99", "0-9,20") to a group, and waits for it or not.
int MoveSlots(Context& context, const std::string& slots,
              const std::string& group, bool wait);
// Gives an open move up, or "all".
int CancelMove(Context& context, const std::string& move);
// Aborts one move whose destination is permanently lost, even after its fence.
int ForceCancelMove(Context& context, const std::string& move);

// ---- group_verbs.cc ----

// Forms a group of these servers, or of five spares, and waits until it is
// there or not.
int GroupAdd(Context& context, const std::vector<std::string>& servers,
             bool wait);
// Dissolves a group, waiting until it has no slots or not; or it stays after
// all (`undo`).
int GroupRemove(Context& context, uint64_t group, bool undo, bool wait);
// `what`: pause, resume, status; or shows what would move and changes nothing.
int Rebalance(Context& context, const std::string& what, bool dry_run);

// ---- top.cc ----

// The groups by what they have to do, and the `count` busiest slots.
int Top(Context& context, uint64_t count);
// The `count` newest lines of the servers' logs; of all types if `types` is
// empty.
int Events(Context& context, uint64_t count,
           const std::vector<std::string>& types);

// ---- slow_verb.cc ----

// The `count` newest slow requests of all servers.
int Slow(Context& context, uint64_t count);

// ---- check.cc ----

// Of all groups, or of one. kDegraded when a replica differs.
int Check(Context& context, std::optional<uint64_t> group);

// ---- compact.cc ----

// Of these servers, or of all, one at a time.
int Compact(Context& context, const std::vector<std::string>& servers);

// ---- ping.cc ----

struct PingArguments {
  std::string address;  // empty: every server of the cluster file in turn
  std::string id;       // stands before each line; may be empty
  bool continuous = false;
  int64_t requests = 0;  // 0: one round when single, no end when continuous
  std::string delay = "1s";
};
int Ping(Context& context, const PingArguments& arguments);

// ---- cert_verbs.cc ----

// Of certificates and tokens, unless somebody says otherwise.
inline constexpr int kValidDays = 365;

struct CertArguments {
  std::string folder;  // empty: not given
  int days = 0;        // 0: the usual
  bool rotate = false;
  bool retire_old = false;
  std::vector<std::string> names;
  std::string role = "reader";
  std::vector<std::string> prefixes;
  std::vector<std::string> namespaces;  // of a token: more prefixes, by name
};
int CertCa(Context& context, const CertArguments& arguments);
// `names`: of one server, or of all that share the certificate.
int CertServer(Context& context, const CertArguments& arguments);
int CertUser(Context& context, const CertArguments& arguments);
// `names`: the files of certificates; none: all of the directory.
int CertRenew(Context& context, const CertArguments& arguments);
// `names`: the certificate's file, for these two.
int CertRevoke(Context& context, const CertArguments& arguments);
int CertShow(Context& context, const CertArguments& arguments);
// "reader", "writer of orders/*"
std::vector<std::string> RoleTexts(const std::vector<Grant>& grants);

// ---- token_verbs.cc ----

// Prints the token, which is nowhere else.
int TokenAdd(Context& context, const CertArguments& arguments);
int TokenRemove(Context& context, const CertArguments& arguments);
int TokenList(Context& context);

// ---- shell.cc ----

int Shell(Context& context);

}  // namespace kv739::command

#endif  // KV739_CLIENT_COMMAND_VERBS_H_
