"""toolchains.py - the compilers of the tests' own programs.

Those in Go, Java and C# need client libraries that Debian does not have.  A variable names each
library; docs/internals/DRILL.md says what it has to hold.  Each function takes a folder that has
the sources, and returns the command that runs the program.
"""
import os
import pathlib
import shutil
import subprocess

# The GCC that builds minidb, which need not be called gcc.
GCC = subprocess.check_output(["tools/compiler.sh", "name"], text=True,
                              cwd=pathlib.Path(__file__).resolve().parents[2]).strip()
PROJECT = """<Project Sdk="Microsoft.NET.Sdk">
  <PropertyGroup>
    <OutputType>Exe</OutputType>
    <TargetFramework>net$(BundledNETCoreAppTargetFrameworkVersion)</TargetFramework>
    <ImplicitUsings>enable</ImplicitUsings>
    <Nullable>enable</Nullable>
    <TreatWarningsAsErrors>true</TreatWarningsAsErrors>
    <NuGetAudit>false</NuGetAudit>
  </PropertyGroup>
  <ItemGroup><Reference Include="$(STACKEXCHANGE_REDIS)/*.dll" /></ItemGroup>
</Project>
"""
# These options save CPU time in a program that does little.
JAVA = ("java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Xmx256m")


def run(folder, *command):
    done = subprocess.run(command, cwd=folder, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                          text=True, check=False)
    if done.returncode != 0:
        raise RuntimeError(f"{command[0]} has failed:\n{done.stdout}")


def build_go(folder, variable):
    for file in pathlib.Path(os.environ[variable]).glob("go.*"):
        shutil.copy(file, folder)
    run(folder, "go", "vet", ".")
    run(folder, "go", "build", "-o", "program", ".")
    return [f"{folder}/program"]


def build_java(folder, variable, main):
    classpath = f"{folder}:{os.environ[variable]}"
    run(folder, "javac", "-proc:none", "-parameters", "-cp", classpath, "-d", folder,
        *pathlib.Path(folder).rglob("*.java"))
    return [*JAVA, "-cp", classpath, main]


def build_dotnet(folder):
    pathlib.Path(folder, "program.csproj").write_text(PROJECT)
    run(folder, "dotnet", "build", "--disable-build-servers", "--source", folder, "-o", "out")
    return ["dotnet", f"{folder}/out/program.dll"]
