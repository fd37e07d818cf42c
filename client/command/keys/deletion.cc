#include "client/command/keys/deletion.h"

#include <cstdint>
#include <string>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "client/command/base/interrupt.h"
#include "client/command/base/progress.h"
#include "client/command/base/walk.h"
#include "client/command/keys/prefix_deletion.h"
#include "client/command/transfer/transfer.h"

namespace kv739::command {
namespace {

int AdvanceDeleter(kv739_client* client, int timeout_ms, kv::KeyWalk* walk,
                   client::ScanAhead* ahead, std::string* error) {
  const int code =
      AdvanceWalk(client, timeout_ms, walk, /*page=*/nullptr, ahead);
  if (code != KV739_OK) *error = WalkError(*walk, code);
  return code;
}
int AdvanceDeleter(kv739_client* client, int timeout_ms, PrefixDeletion* walk,
                   client::ScanAhead* ahead, std::string* error) {
  const int code = walk->Advance(client, timeout_ms, ahead);
  if (code != KV739_OK) *error = kv739_last_error();
  return code;
}

class PrefixDeleter {
 public:
  PrefixDeleter(Context* context, const DeletePrefixArguments& arguments)
      : context_(*context), arguments_(arguments) {}

  int Run();

 private:
  // These return an exit code, and have reported any failure.
  template <typename Walk>
  int Finish(Walk* walk, const char* activity);
  template <typename Walk>
  int Delete(Walk walk);
  int DeleteKeys();

  kv::Request FirstPage() const;
  bool Confirmed(const std::string& keys) const;
  std::string Scope() const;  // for messages

  Context& context_;
  const DeletePrefixArguments& arguments_;
};

int PrefixDeleter::Run() {
  if (arguments_.yes && !arguments_.dry_run) return DeleteKeys();
  kv::KeyWalk count(kv::KeyWalk::Kind::kCount, FirstPage());
  if (const int exit = Finish(&count, "counting: "); exit != kOk) return exit;
  const std::string keys = Count(count.keys(), "key") + Scope();
  if (arguments_.dry_run) {
    context_.Confirm("dry run: would delete " + keys,
                     {{"dry_run", true}, {"found", count.keys()}});
    return kOk;
  }
  if (!context_.io.in_terminal) {
    return context_.Fail(
        kUsage, absl::StrCat("nothing was deleted: standard input is not a "
                             "terminal; add --yes to delete ",
                             keys));
  }
  if (count.keys() == 0) {
    context_.Confirm("deleted " + keys,
                     {{"complete", true}, {"deleted", 0}, {"unknown", 0}});
    return kOk;
  }
  return Confirmed(keys) ? DeleteKeys()
                         : context_.Fail(kNo, "nothing was deleted");
}

std::string PrefixDeleter::Scope() const {
  const std::string& name = context_.key_namespace();
  const std::string within =
      name.empty() ? "" : " in the namespace " + Escape(name);
  if (const auto& range = arguments_.range) {
    return absl::StrCat(
        " from '", Escape(range->from), "'",
        range->to.empty() ? "" : " up to '" + Escape(range->to) + "'", within);
  }
  if (arguments_.prefix.empty())
    return name.empty() ? " in the cluster" : within;
  return absl::StrCat(" with the prefix '", Escape(arguments_.prefix), "'",
                      within);
}

kv::Request PrefixDeleter::FirstPage() const {
  const auto& range = arguments_.range;
  return range ? kv::RangeRequest({.from = range->from, .to = range->to})
               : kv::ScanPageRequest({.prefix = arguments_.prefix});
}

bool PrefixDeleter::Confirmed(const std::string& keys) const {
  const bool all = arguments_.prefix.empty() && !arguments_.range;
  context_.io.err << "Delete " << keys
                  << (all ? "? Type 'all' to confirm: " : "? [y/N] ")
                  << std::flush;
  std::string line;
  if (!std::getline(context_.io.in, line)) {
    context_.io.in.clear();
    context_.io.err << std::endl;
  }
  const std::string answer =
      absl::AsciiStrToLower(absl::StripAsciiWhitespace(line));
  return all ? answer == "all" : answer == "y" || answer == "yes";
}

template <typename Walk>
int PrefixDeleter::Finish(Walk* walk, const char* activity) {
  Interrupt interrupt;
  const absl::StatusOr<kv739_client*> client = context_.Data();
  if (!client.ok()) return context_.FailUsage(client.status());
  const auto timeout_ms = static_cast<int>(
      absl::ToInt64Milliseconds(context_.Timeout(kTransferTimeout)));
  ProgressLine progress(context_, /*wanted=*/true);
  client::ScanAhead ahead;
  int code = KV739_OK;
  std::string error;
  while (!interrupt.Arrived() && code == KV739_OK && !walk->done()) {
    code = AdvanceDeleter(*client, timeout_ms, walk, &ahead, &error);
    if (progress.Due()) progress.Show(activity + Count(walk->keys(), "key"));
  }
  if constexpr (requires { walk->AwaitAll(); }) walk->AwaitAll();
  interrupt.Arrived();  // a pending signal would suppress the summary
  progress.Clear();
  if (code != KV739_OK) {
    // The error is about one request; others may have deleted keys.
    const char* scope = walk->keys() > 0 ? "one request failed: " : "";
    return context_.Fail(ExitOf(code), scope + error);
  }
  if (interrupt.signal() == 0) return kOk;
  context_.io.err << "kv739: interrupted" << std::endl;
  return kSignaled + interrupt.signal();
}

int PrefixDeleter::DeleteKeys() {
  return arguments_.range
             ? Delete(kv::KeyWalk(kv::KeyWalk::Kind::kDelete, FirstPage()))
             : Delete(PrefixDeletion(FirstPage()));
}

template <typename Walk>
int PrefixDeleter::Delete(Walk walk) {
  const int exit = Finish(&walk, "deleting: ");
  const uint64_t deleted = walk.keys();
  const uint64_t unknown = walk.unknown();
  context_.changed = deleted > 0;
  std::string text = absl::StrCat("deleted ", Count(deleted, "key"), Scope());
  if (unknown > 0) absl::StrAppend(&text, ", and possibly ", unknown, " more");
  if (exit != kOk && deleted + unknown > 0)
    text += "; run the command again to delete the rest";
  context_.Confirm(
      text,
      {{"complete", exit == kOk}, {"deleted", deleted}, {"unknown", unknown}});
  return exit;
}

}  // namespace

int DeletePrefix(Context& context, const DeletePrefixArguments& arguments) {
  return PrefixDeleter(&context, arguments).Run();
}

}  // namespace kv739::command
