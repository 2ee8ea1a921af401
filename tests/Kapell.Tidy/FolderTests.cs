using Xunit;

namespace Kapell.Tidy;

public sealed class FolderTests
{
    /// <summary>To break a cycle, move a type into the folder of its users, or into a folder that they all depend on.</summary>
    [Fact]
    public void The_folders_of_a_project_have_no_dependency_cycle() => Assert.Empty(
        Repository.Files("*.csproj", "src", "tests", "bench", "tools").Select(static f => Path.GetDirectoryName(f)!)
            .SelectMany(static p => FolderGraph.Of(p).Circles().Select(c => $"{Repository.Relative(p)}: {c}")));
}
