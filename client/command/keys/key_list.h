// The words of `get` and `del`, which take several keys or a prefix.
#ifndef KV739_CLIENT_COMMAND_KEYS_KEY_LIST_H_
#define KV739_CLIENT_COMMAND_KEYS_KEY_LIST_H_

#include <CLI/CLI.hpp>
#include <cstddef>
#include <string>
#include <vector>

namespace kv739::command {

// Prepares the words from `first` on for the parser of `verb`. It protects the
// keys that the parser would alter (protected_word.h), and turns etcdctl's
// `KEY --prefix` into `--prefix KEY`.
void PrepareKeyList(const CLI::App& verb, size_t first,
                    std::vector<std::string>* words);

}  // namespace kv739::command

#endif  // KV739_CLIENT_COMMAND_KEYS_KEY_LIST_H_
