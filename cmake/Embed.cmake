# cmake -DOUTPUT=SOURCE -DSCHEMAS=FILE -DCONSOLE=DIRECTORY -DFILES="FILE;..." -P Embed.cmake
# writes the definitions for server/frontend/http/assets.h. FILES are text files in CONSOLE.
set(type.html text/html)
set(type.css text/css)
set(type.js text/javascript)
set(type.svg image/svg+xml)

set(rows "")
foreach(file IN LISTS FILES)
  file(RELATIVE_PATH path "${CONSOLE}" "${file}")
  string(REGEX REPLACE "^index\\.html$" "" path "${path}")
  get_filename_component(extension "${file}" LAST_EXT)
  file(READ "${file}" text)
  string(APPEND rows
    "      {\"/${path}\", \"${type${extension}}; charset=utf-8\", R\"embedded(${text})embedded\"},\n")
endforeach()

file(READ "${SCHEMAS}" schemas)
file(WRITE "${OUTPUT}" "#include \"server/frontend/http/assets.h\"

namespace kv739::http_frontend {

const absl::string_view kSchemas = R\"embedded(${schemas})embedded\";

absl::Span<const ConsoleFile> ConsoleFiles() {
  static const ConsoleFile kFiles[] = {
${rows}  };
  return kFiles;
}

}  // namespace kv739::http_frontend
")
