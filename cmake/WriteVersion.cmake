# Not the revision of a repository that somebody has unpacked the sources in.
cmake_path(GET SOURCE PARENT_PATH above)
set(ENV{GIT_CEILING_DIRECTORIES} ${above})
execute_process(COMMAND git -C ${SOURCE} describe --always --dirty --abbrev=12 --exclude *
  OUTPUT_VARIABLE REVISION OUTPUT_STRIP_TRAILING_WHITESPACE ERROR_QUIET)
if(NOT REVISION)
  set(REVISION unknown)
endif()
# Programs parse "N.N.N (TEXT)", so a prerelease is named within the parentheses.
if(PRERELEASE)
  set(PRERELEASE "${VERSION}-${PRERELEASE}, ")
endif()
file(WRITE ${OUTPUT}.new "#include \"kv739/version.h\"

namespace kv739 {

const char kVersion[] = \"${VERSION}\";
const char kGitRevision[] = \"${REVISION}\";
const char kFullVersion[] = \"${VERSION} (${PRERELEASE}${REVISION})\";

}  // namespace kv739
")
file(COPY_FILE ${OUTPUT}.new ${OUTPUT} ONLY_IF_DIFFERENT)
