#include "client/command/keys/elements.h"

#include <ostream>

#include "client/command/base/walk.h"
#include "kv/text/elements_json.h"
#include "kv/text/text.h"

namespace kv739::command {

int ShowElements(Context& context, const std::string& key,
                 const ElementArguments& arguments, bool named) {
  if (const absl::Status valid = kv::ValidateLongKey(key); !valid.ok()) {
    return context.FailUsage(valid);
  }
  const absl::StatusOr<kv739_client*> client = context.Data();
  if (!client.ok()) return context.FailUsage(client.status());
  kv::ElementListing page(key, arguments.offset, arguments.count);
  int code = KV739_OK;
  const absl::Status status =
      CompleteRun(*client, context.options.timeout_ms, &page, &code);
  if (code < 0) return context.Fail(ExitOf(code), kv739_last_error());
  if (context.options.json && (status.ok() || absl::IsNotFound(status))) {
    nlohmann::ordered_json json = {{"key", ValueJson(key)},
                                   {"found", status.ok()}};
    if (status.ok()) json.update(ElementsJson(page));
    context.Print(json);
    return status.ok() ? kOk : kNo;
  }
  if (!status.ok()) {
    return context.Fail(absl::IsNotFound(status) ? kNo : kUnreachable,
                        absl::StrCat(Escape(key), ": ", status.message()));
  }
  for (const kv::Element& element : page.elements()) {
    if (named) context.io.out << Escape(key) << '\t';
    for (const std::string& word : element) {
      context.io.out << Escape(word)
                     << (&word == &element.back() ? '\n' : '\t');
    }
  }
  context.io.out.flush();
  const uint64_t next = page.offset() + page.elements().size();
  if (next < page.size()) {
    context.io.err << "kv739: the " << kv::NameOf(page.root().type) << " has "
                   << page.size() << " elements; continue with --offset "
                   << next << std::endl;
  }
  return kOk;
}

}  // namespace kv739::command
