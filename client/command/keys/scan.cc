// scan: lists the keys with a prefix.
#include "client/command/base/option_values.h"
#include "client/command/commands.h"
#include "client/command/keys/listing.h"

namespace kv739::command {
namespace {

constexpr char kScanHelp[] =
    "Prints one line per key: the key, a tab and the value. Bytes that are not "
    "text appear as \\xNN. On a terminal, keys are sorted. "
    "Otherwise they are ordered by slot (a hash of the key), "
    "which is faster; `range` always sorts. It shows one instant, unless "
    "you pass --loose or --stale.";

}  // namespace

void AddScan(Command* app) {
  auto* const a = app->Keep<ScanArguments>();
  Command* scan =
      app->Add("scan", "List keys and their values",
               {"kv739 scan users/ --limit 10"}, [a](Context& c) {
                 return RunInView(c, a->view, !a->stale,
                                  [a](Context& in) { return Scan(in, *a); });
               });
  scan->add_option("PREFIX", a->prefix, "Key prefix (default: all keys)")
      ->check(MayBeEmpty());
  scan->add_flag("-k,--keys-only", a->keys_only, "Omit the values");
  scan->add_option("--limit", a->limit,
                   "Maximum number of keys (default: no limit)")
      ->check(WholeNumber());
  scan->add_flag("-0,--null", a->nul,
                 "Print raw bytes, with a NUL after each key and value");
  scan->add_flag("--stale", a->stale,
                 "Read from any replica; may be out of date");
  AddViewOptions(scan, &a->view);
  scan->footer(kScanHelp);
}

}  // namespace kv739::command
