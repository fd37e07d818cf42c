# Flags, warnings and sanitizers for everything of ours. Generated code
# and headers of other projects are exempt from the warnings.

# kv739_gcc_directory(result compiler): the GCC installation that a compiler takes libstdc++ from.
function(kv739_gcc_directory result compiler)
  execute_process(COMMAND ${compiler} -print-file-name=crtbeginS.o OUTPUT_VARIABLE file
    OUTPUT_STRIP_TRAILING_WHITESPACE COMMAND_ERROR_IS_FATAL ANY)
  file(REAL_PATH ${file} file)
  cmake_path(GET file PARENT_PATH ${result})
  return(PROPAGATE ${result})
endfunction()

# Clang must use the standard library that ships, but it looks for GCC only in /usr.
if(CMAKE_CXX_COMPILER_ID STREQUAL Clang AND PROJECT_IS_TOP_LEVEL)
  kv739_gcc_directory(wanted g++)
  kv739_gcc_directory(found ${CMAKE_CXX_COMPILER})
  if(NOT found STREQUAL wanted)
    add_compile_options(--gcc-install-dir=${wanted})
    add_link_options(--gcc-install-dir=${wanted})
  endif()
endif()

if(NOT KV739_PRECOMPILE)
  add_compile_options(${KV739_ABSEIL_OPTIONS})
endif()
# Debian's Abseil includes <ciso646>, which answers with #warning.
add_compile_options(-Wno-cpp)

# RelWithDebInfo keeps assert(): a broken invariant stops the process in
# production too. Line tables are enough for a stack trace or a flame graph, and
# the developers' build does without them.
set(CMAKE_CXX_FLAGS_RELWITHDEBINFO "-O2 -fno-omit-frame-pointer")
if(KV739_PRODUCTION)
  string(APPEND CMAKE_CXX_FLAGS_RELWITHDEBINFO " -g1")
endif()
set(CMAKE_CXX_FLAGS_DEBUG "-O1 -g1 -fno-omit-frame-pointer")

# Names of sources in messages start at the top, whatever folder holds the
# checkout; a compiler cache then serves all checkouts of a machine. ccache makes
# the names relative to build/PRESET.
add_compile_options(-fmacro-prefix-map=${PROJECT_SOURCE_DIR}/= -fmacro-prefix-map=../../=)

# Nobody replaces a function of ours at run time. Unless gcc knows that, it inlines
# none that other files can call into position-independent code.
add_compile_options(-fno-semantic-interposition)

# gcc clears and copies structs of a few hundred bytes, such as requests, with `rep stos`
# and `rep movs`. These take longer to start than memset and memcpy take to finish.
if(CMAKE_CXX_COMPILER_ID STREQUAL GNU AND CMAKE_SYSTEM_PROCESSOR STREQUAL x86_64)
  add_compile_options(-mstringop-strategy=libcall)
endif()

if(CMAKE_CXX_COMPILER_ID STREQUAL GNU)
  # gcc collects its garbage from 128 MB on, which every unit here exceeds.
  add_compile_options(--param=ggc-min-heapsize=600000)
else()
  # As gcc does by default; jemalloc frees faster when it is given the size.
  add_compile_options(-fsized-deallocation)
endif()

set(KV739_SANITIZE "" CACHE STRING "Sanitizers, as -fsanitize= takes them")
if(KV739_SANITIZE)
  # Wrong pointers are found by the address sanitizer. A second check at each use
  # of a pointer takes a third of the compiler's time.
  add_compile_options(-fsanitize=${KV739_SANITIZE} -fno-sanitize-recover=all
    -fno-sanitize=null,object-size,vptr,function)
  add_link_options(-fsanitize=${KV739_SANITIZE})
  # Otherwise the hash tables of newer Abseil have another layout than in its library.
  add_compile_definitions(NDEBUG_SANITIZER)
endif()

# ./run coverage. raft/ and kv/ add these options. All other objects are those of the
# release preset, so they come from the compiler cache.
option(KV739_COVERAGE "Count the lines that run" OFF)
if(KV739_COVERAGE)
  set(KV739_COVERAGE_OPTIONS --coverage -fprofile-exclude-files=^/usr/)
  add_link_options(--coverage)
endif()

# ./run fuzz: the programs of tests/fuzz get a main function of libFuzzer's.
option(KV739_FUZZ "Build the fuzzers; needs clang" OFF)

find_program(KV739_CCACHE ccache)
if(KV739_CCACHE)
  # Without CCACHE_DEPEND it runs the preprocessor once more for each source that it
  # lacks. Precompiled headers need the sloppiness.
  set(CMAKE_CXX_COMPILER_LAUNCHER env CCACHE_DEPEND=1 CCACHE_BASEDIR=${PROJECT_SOURCE_DIR}
    CCACHE_NOHASHDIR=1 CCACHE_SLOPPINESS=pch_defines,time_macros,locale ${KV739_CCACHE})
  set(CMAKE_C_COMPILER_LAUNCHER ${CMAKE_CXX_COMPILER_LAUNCHER})
endif()

# A package's files keep the dates of its own build, so Ninja does not notice an upgrade. It
# does notice a changed command, so each compiler command gets a hash of the packages' versions.
# The compiler cache ignores that variable, and still serves the sources that are not affected.
execute_process(COMMAND dpkg-query --show *-dev clang* g++* protobuf-compiler*
  OUTPUT_VARIABLE packages ERROR_QUIET)
string(MD5 packages "${packages}")
set(KV739_PACKAGES_LAUNCHER env KV739_PACKAGES=${packages})
list(PREPEND CMAKE_C_COMPILER_LAUNCHER ${KV739_PACKAGES_LAUNCHER})
list(PREPEND CMAKE_CXX_COMPILER_LAUNCHER ${KV739_PACKAGES_LAUNCHER})

find_program(KV739_LLD ld.lld)
if(KV739_LLD)
  set(CMAKE_LINKER_TYPE LLD)
endif()

# Most of a compiler's time goes into headers, and into what each source makes of
# their templates. Sources of a folder are therefore compiled together; names of
# theirs that are for nobody else must differ within a folder. With many cores, or to
# compile one source again and again, fewer at a time are quicker.
option(KV739_UNITY "Compile several sources of a folder at a time" ON)
set(KV739_UNITY_SOURCES 100 CACHE STRING "How many of them, at most")
if(NOT KV739_UNITY AND NOT KV739_PRECOMPILE AND CMAKE_CXX_COMPILER_ID STREQUAL Clang)
  set(CMAKE_CXX_COMPILER_LAUNCHER
    ${CMAKE_CURRENT_LIST_DIR}/precompile_included.sh ${CMAKE_CXX_COMPILER_LAUNCHER} --)
endif()

# kv739_write_unit(result name include_directory sources...). CMake's own unity files
# contain absolute paths, so checkouts could not share a compiler cache.
function(kv739_write_unit result name base)
  set(text "")
  foreach(source ${ARGN})
    cmake_path(RELATIVE_PATH source BASE_DIRECTORY ${base})
    string(APPEND text "#include \"${source}\"\n")
  endforeach()
  file(CONFIGURE OUTPUT unity_${name}.cxx CONTENT "${text}")
  set(${result} ${CMAKE_CURRENT_BINARY_DIR}/unity_${name}.cxx PARENT_SCOPE)
endfunction()

# kv739_unity(target [AT_MOST n] [MERGE folders...|ALL] [UNITS "a,b"...]
#             [SECOND sources...] [APART sources...]): MERGE are taken for one folder,
# because they are small, and so is each list of UNITS.
# SECOND and APART have such names in common with others: SECOND are compiled
# together, whatever their folder, and APART alone.
function(kv739_unity target)
  if(NOT KV739_UNITY)
    return()
  endif()
  cmake_parse_arguments(U "" "AT_MOST" "MERGE;UNITS;SECOND;APART" ${ARGN})
  if(NOT U_AT_MOST OR U_AT_MOST GREATER KV739_UNITY_SOURCES)
    set(U_AT_MOST ${KV739_UNITY_SOURCES})
  endif()
  list(TRANSFORM U_SECOND PREPEND ${CMAKE_CURRENT_SOURCE_DIR}/)
  list(TRANSFORM U_APART PREPEND ${CMAKE_CURRENT_SOURCE_DIR}/)
  get_target_property(sources ${target} SOURCES)
  set(compiled)
  set(units)
  foreach(source ${sources})
    cmake_path(ABSOLUTE_PATH source NORMALIZE OUTPUT_VARIABLE path)
    if(path IN_LIST U_APART OR NOT source MATCHES "\\.cc$")
      list(APPEND compiled ${source})
      continue()
    endif()
    cmake_path(GET path PARENT_PATH folder)
    cmake_path(GET folder FILENAME folder)
    if(path IN_LIST U_SECOND)
      set(folder second)
    elseif(folder IN_LIST U_MERGE OR U_MERGE STREQUAL "ALL")
      set(folder merged)
    endif()
    foreach(unit ${U_UNITS})
      string(REPLACE "," ";" folders ${unit})
      if(folder IN_LIST folders)
        list(GET folders 0 folder)
      endif()
    endforeach()
    math(EXPR batch "0${count_${folder}} / ${U_AT_MOST}")
    math(EXPR count_${folder} "0${count_${folder}} + 1")
    list(APPEND units ${folder}_${batch})
    list(APPEND in_${folder}_${batch} ${path})
  endforeach()
  list(REMOVE_DUPLICATES units)
  foreach(unit ${units})
    kv739_write_unit(file ${target}_${unit} ${PROJECT_SOURCE_DIR} ${in_${unit}})
    list(APPEND compiled ${file})
  endforeach()
  set_property(TARGET ${target} PROPERTY SOURCES ${compiled})
  # A source that another one includes looks like a header to the compiler, and
  # gcc inlines less in what it takes for a large source.
  target_compile_options(${target} PRIVATE
    $<$<CXX_COMPILER_ID:GNU>:-Wno-subobject-linkage;--param=large-unit-insns=1000000>)
endfunction()

# The developers' builds, in which kv739_seldom() and the tests trade speed for
# compile time. Under a sanitizer, optimizing costs the compiler most.
if(KV739_PRODUCTION)
  set(KV739_QUICK_BUILD 0)
elseif(KV739_SANITIZE AND NOT KV739_FUZZ)
  set(KV739_QUICK_BUILD 1)
else()
  set(KV739_QUICK_BUILD $<CONFIG:RelWithDebInfo>)
endif()

# kv739_seldom(target [ONCE]): barely optimizes a target in developers' builds. Only
# for code that runs once per start or command, never for a loop over keys.
function(kv739_seldom target)
  set(level -Og)
  if("ONCE" IN_LIST ARGN)
    set(level -O0)
  endif()
  target_compile_options(${target} PRIVATE "$<${KV739_QUICK_BUILD}:${level}>")
  set_target_properties(${target} PROPERTIES KV739_SELDOM ON)
endfunction()

# kv739_unoptimized_under_sanitizers(targets...): for code that unit tests run only
# briefly. Optimizing it would take longer than they do.
function(kv739_unoptimized_under_sanitizers)
  if(KV739_SANITIZE AND NOT KV739_FUZZ)
    foreach(target ${ARGN})
      kv739_seldom(${target} ONCE)
    endforeach()
  endif()
endfunction()

# kv739_no_exceptions(target): for code that catches no exception and is called by
# nothing that does. It applies to every build, so that tests run the code that ships.
function(kv739_no_exceptions target)
  target_compile_options(${target} PRIVATE -fno-exceptions)
  set_target_properties(${target} PROPERTIES KV739_NO_EXCEPTIONS ON)
endfunction()

# kv739_order_objects(program): the linker keeps the first copy of a template. So the
# program gets the objects of its static libraries in this order: those that can throw
# (without exceptions, a library such as nlohmann::json aborts instead), then those
# that cannot. kv739_seldom() libraries stay archives, which the linker reads last.
# Call it when all libraries are defined.
function(kv739_order_objects program)
  set(pending ${program})
  while(pending)
    list(POP_FRONT pending target)
    get_target_property(libraries ${target} LINK_LIBRARIES)
    foreach(library ${libraries})
      if(NOT TARGET ${library} OR library IN_LIST visited)
        continue()
      endif()
      list(APPEND visited ${library})
      foreach(property TYPE IMPORTED KV739_SELDOM KV739_NO_EXCEPTIONS)
        get_target_property(its_${property} ${library} ${property})
      endforeach()
      if(its_IMPORTED OR NOT its_TYPE MATCHES "^(STATIC|OBJECT)_LIBRARY$")
        continue()
      endif()
      list(APPEND pending ${library})
      if(its_KV739_SELDOM)
        continue()
      elseif(its_KV739_NO_EXCEPTIONS)
        list(APPEND last $<TARGET_OBJECTS:${library}>)
      else()
        list(APPEND first $<TARGET_OBJECTS:${library}>)
      endif()
    endforeach()
  endwhile()
  target_sources(${program} PRIVATE ${first} ${last})
endfunction()

# kv739_library(name sources...): a static library of ours under full warnings.
# Sources include each other by path from the top, "raft/core.h".
function(kv739_warnings target)
  target_compile_options(${target} PRIVATE -Wall -Wextra -Wpedantic -Wshadow -Wnon-virtual-dtor
    -Woverloaded-virtual -Wunused -Wimplicit-fallthrough -Wno-missing-field-initializers)
  # A new compiler's warning must not stop an installation.
  if(NOT KV739_PRODUCTION)
    target_compile_options(${target} PRIVATE -Werror)
  endif()
  target_include_directories(${target} PUBLIC ${PROJECT_SOURCE_DIR})
  set_property(GLOBAL APPEND PROPERTY KV739_TARGETS ${target})
endfunction()

function(kv739_library name)
  add_library(${name} STATIC ${ARGN})
  kv739_warnings(${name})
endfunction()
