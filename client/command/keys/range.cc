// range: lists, counts or deletes the keys between two bounds.
#include <algorithm>
#include <string>

#include "absl/strings/str_cat.h"
#include "client/command/base/option_values.h"
#include "client/command/base/progress.h"
#include "client/command/base/walk.h"
#include "client/command/commands.h"
#include "client/command/keys/deletion.h"
#include "client/command/keys/listing.h"
#include "kv/base/key_prefix.h"

namespace kv739::command {
namespace {

constexpr char kRangeHelp[] =
    "Prints keys in byte order, in the format of `scan`. FROM is the lower "
    "bound, also with --reverse; '' is no bound. --prefix and --after narrow "
    "the range. While the key index is being built or is off, a note says so.\n"
    "--delete needs both FROM and TO, or --prefix; with --prefix, an empty "
    "bound is still no bound. Like `del --prefix`, it "
    "asks for confirmation, needs --yes without a terminal, and is not atomic.";

struct RangeWords {
  KeyBounds bounds;
  std::string after;
  ScanArguments scan;
  DeletePrefixArguments deletion;
  bool reverse = false;
  bool count = false;
  bool deletes = false;
};

// Leaves in `bounds` only what is also in `other`.
void NarrowBounds(const KeyBounds& other, KeyBounds* bounds) {
  bounds->from = std::max(bounds->from, other.from);
  if (!other.to.empty() && (bounds->to.empty() || other.to < bounds->to)) {
    bounds->to = other.to;
  }
  if (!bounds->to.empty()) bounds->from = std::min(bounds->from, bounds->to);
}

// Throws the parser's errors.
KeyBounds CheckedBounds(const RangeWords& w) {
  KeyBounds bounds = w.bounds;
  if (!bounds.to.empty() && bounds.from > bounds.to) {
    throw CLI::ValidationError(
        "FROM is greater than TO; give the lower bound first, also with "
        "--reverse");
  }
  // "$UNSET" would be no bound.
  if (w.deletes && w.scan.prefix.empty() &&
      (bounds.from.empty() || bounds.to.empty())) {
    throw CLI::ValidationError(
        "--delete needs FROM and TO, or --prefix, and they must not be empty; "
        "use `del --all` to delete every key");
  }
  NarrowBounds({w.scan.prefix, kv::PrefixEnd(w.scan.prefix)}, &bounds);
  if (!w.after.empty()) {
    NarrowBounds(
        w.reverse ? KeyBounds{"", w.after} : KeyBounds{w.after + '\0', ""},
        &bounds);
  }
  return bounds;
}

int CountRange(Context& context, const KeyBounds& bounds, bool stale) {
  const absl::StatusOr<kv739_client*> client = context.Data();
  if (!client.ok()) return context.FailUsage(client.status());
  kv::KeyWalk walk(
      kv::KeyWalk::Kind::kCount,
      kv::RangeRequest({.from = bounds.from, .to = bounds.to}, stale));
  ProgressLine progress(context, /*wanted=*/true);
  int code = KV739_OK;
  while (code == KV739_OK && !walk.done()) {
    code = AdvanceWalk(*client, context.options.timeout_ms, &walk);
    if (progress.Due()) progress.Show("counting: " + Count(walk.keys(), "key"));
  }
  progress.Clear();
  if (code != KV739_OK)
    return context.Fail(ExitOf(code), WalkError(walk, code));
  const std::string advice = kv::AdviceFor(walk.method());
  if (!advice.empty()) context.io.err << "kv739: note: " << advice << std::endl;
  context.Show(absl::StrCat(walk.keys(), "\n"), {{"count", walk.keys()}});
  return kOk;
}

int RunRange(Context& context, const RangeWords& w, const KeyBounds& bounds) {
  if (w.count) return CountRange(context, bounds, w.scan.stale);
  if (!w.deletes) return ListRange(context, w.scan, bounds, w.reverse);
  DeletePrefixArguments deletion = w.deletion;
  deletion.range = bounds;
  return DeletePrefix(context, deletion);
}

void AddRangeOptions(CLI::App* verb, RangeWords* w) {
  verb->add_option("FROM", w->bounds.from, "First key, which need not exist")
      ->check(MayBeEmpty());
  verb->add_option("TO", w->bounds.to,
                   "Stop before this key (default: no bound)")
      ->check(MayBeEmpty());
  verb->add_option("--prefix", w->scan.prefix, "Only keys with this prefix")
      ->type_name("PREFIX")
      ->check(MayBeEmpty());
  CLI::Option* const for_listing[] = {
      verb->add_flag("-r,--reverse", w->reverse,
                     "Print the greatest key first"),
      verb->add_option("--limit", w->scan.limit,
                       "Maximum number of keys (default: no limit)")
          ->check(WholeNumber()),
      verb->add_option("--after", w->after,
                       "Continue after this key; add --escaped to pass the "
                       "last one as it was printed")
          ->type_name("KEY")
          ->check(MayBeEmpty()),
      verb->add_flag("-k,--keys-only", w->scan.keys_only, "Omit the values"),
      verb->add_flag("-0,--null", w->scan.nul,
                     "Print raw bytes, with a NUL after each key and value")};
  CLI::Option* stale = verb->add_flag(
      "--stale", w->scan.stale, "Read from any replica; may be out of date");
  CLI::Option* count =
      verb->add_flag("--count", w->count, "Print only the number of keys");
  CLI::Option* deletes =
      verb->add_flag("--delete", w->deletes, "Delete the keys")
          ->excludes(count, stale);
  for (CLI::Option* option : for_listing) option->excludes(count, deletes);
  verb->add_flag("-y,--yes", w->deletion.yes,
                 "With --delete: do not ask for confirmation")
      ->needs(deletes);
  verb->add_flag("--dry-run", w->deletion.dry_run,
                 "With --delete: only count the keys")
      ->needs(deletes);
}

}  // namespace

void AddRange(Command* app) {
  auto* const w = app->Keep<RangeWords>();
  CLI::App* verb =
      app->Add("range", "List, count or delete keys in sorted order",
               {"kv739 range orders/2026-01 orders/2026-04",
                "kv739 range --prefix orders/ --reverse --limit 10",
                "kv739 range --prefix orders/ --limit 10 --after orders/17",
                "kv739 range logs/2025 logs/2026 --delete"});
  AddRangeOptions(verb, w);
  AddViewOptions(verb, &w->scan.view);
  verb->footer(kRangeHelp);
  verb->callback([app, w] {
    app->Choose([w, bounds = CheckedBounds(*w)](Context& c) {
      return RunInView(c, w->scan.view, !w->deletes && !w->scan.stale,
                       [&](Context& in) { return RunRange(in, *w, bounds); });
    });
  });
}

}  // namespace kv739::command
