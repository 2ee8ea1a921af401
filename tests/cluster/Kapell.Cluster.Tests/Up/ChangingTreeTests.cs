using Kapell.Kubelet.Files;
using Kapell.Kubelet.Trees;
using Kapell.Storage;
using Kapell.TestKit;
using Microsoft.Win32.SafeHandles;
using Xunit;

namespace Kapell.Cluster.Tests.Up;

/// <summary>Copies a volume while its pod changes it.</summary>
public sealed class ChangingTreeTests : IDisposable
{
    private readonly TestFolder _folder = new();

    private string Copy => _folder.PathOf("staging/tree");

    public void Dispose() => FolderTree.Delete(_folder.Path);

    [Theory]
    [InlineData("delete")]
    [InlineData("move up")]
    [InlineData("move up and delete the way back")]
    [InlineData("replace by a link")]
    [InlineData("truncate")]
    [InlineData("append")]
    public void A_change_at_any_step_costs_no_other_file_and_leads_nowhere_else(string change)
    {
        string[] stable = ["0", "m/n", "z"], busy = ["a/1", "a/b/2", "a/b/c/3", "a/b/c/4", "a/b/z", "a/z"];
        Array.ForEach([.. stable, .. busy, "1", "2"], name => _folder.Write("volumes/" + name, "a neighbour's"));
        for (int step = 0; step < 19; step++) // each file has one entry, and each folder two
        {
            FolderTree.Delete(In(""));
            Array.ForEach([.. stable, .. busy], name => _folder.Write("volumes/v/" + name, "own"));
            using TreeBuilder builder = Build(TreeWalker.Read(_folder.PathOf("volumes"), "v").Select((entry, index) =>
            {
                if (index == step)
                {
                    Change(change, busy);
                }

                return entry;
            }));

            Assert.Null(builder.Shortfall.Summary);
            Assert.All(stable, name => Assert.Equal("own", File.ReadAllText(Path.Combine(Copy, name))));
            EnumerationOptions noLinks = new() { RecurseSubdirectories = true, AttributesToSkip = FileAttributes.ReparsePoint };
            Assert.All(Directory.GetFiles(Copy, "*", noLinks), static file => Assert.Matches("^(|own|own!)$", File.ReadAllText(file)));
        }
    }

    [Fact]
    public void A_name_that_is_seen_twice_is_replaced_and_not_written_through()
    {
        string outside = _folder.Write("outside", "a neighbour's");
        _folder.Write("volumes/v/name", "own");
        IEnumerable<TreeEntry> LinkFirst(TreeEntry entry) => entry is FileEntry file
            ? [file with { Metadata = file.Metadata with { Type = FileType.Link }, Target = FileCalls.Name(outside) }, file]
            : [entry];

        using TreeBuilder builder = Build(TreeWalker.Read(_folder.PathOf("volumes"), "v").SelectMany(LinkFirst));

        Assert.Equal(("a neighbour's", "own"), (File.ReadAllText(outside), File.ReadAllText(Path.Combine(Copy, "name"))));
    }

    [Fact]
    public void A_folder_larger_than_a_batch_is_copied_and_deleted_whole()
    {
        const int Names = 33_000;
        _folder.Write("volumes/v/0", "");
        using SafeFileHandle volume = FileCalls.OpenFolder(In(""));
        for (int i = 1; i < Names; i++)
        {
            Assert.Equal(0, TreeCalls.MakeHardLink(volume, FileCalls.Name("0"), volume, FileCalls.Name($"{i}"), 0));
        }

        using (Build(TreeWalker.Read(_folder.PathOf("volumes"), "v")))
        {
            Assert.Equal(Names, Directory.GetFiles(Copy).Length);
        }

        Assert.False(Directory.Exists(Copy));
    }

    private string In(string name) => _folder.PathOf("volumes/v/" + name);

    private TreeBuilder Build(IEnumerable<TreeEntry> entries)
    {
        using MemoryStream archive = new();
        TreeArchive.Write(archive, entries, TestContext.Current.CancellationToken);
        archive.Position = 0;
        TreeBuilder builder = new(_folder.PathOf("staging"));
        builder.Build(TreeArchive.Read(archive));
        return builder;
    }

    private void Change(string change, string[] files)
    {
        switch (change)
        {
            case "delete":
                FolderTree.Delete(In("a"));
                break;
            case "move up":
                Directory.Move(In("a/b/c"), In("c"));
                break;
            case "move up and delete the way back":
                Directory.Move(In("a/b/c"), In("c"));
                FolderTree.Delete(In("a"));
                break;
            case "replace by a link":
                Directory.Move(In("a/b"), In("b"));
                File.CreateSymbolicLink(In("a/b"), _folder.PathOf("volumes/a/b"));
                break;
            case "truncate":
                Array.ForEach(files, name => File.WriteAllText(In(name), ""));
                break;
            default:
                Array.ForEach(files, name => File.AppendAllText(In(name), "!"));
                break;
        }
    }
}
