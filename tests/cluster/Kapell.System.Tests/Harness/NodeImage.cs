using Kapell.TestKit;

namespace Kapell.SystemTests.Harness;

/// <summary>The node image of the program under test, in a folder that later tests reuse.</summary>
internal static class NodeImage
{
    public const string Name = "localhost/kapell-node:test";

    private static readonly Lazy<Task<string>> Folder = new(BuildAsync);

    /// <summary>Returns a folder with the archives of the node image and of the images that every lab needs.</summary>
    public static Task<string> FolderAsync()
    {
        Assert.SkipUnless(Environment.IsPrivilegedProcess, "needs root");
        Assert.SkipWhen(File.Exists(Programs.Kapell + ".dll"), "needs the native program: set KAPELL_PROGRAM to the result of ./native");
        return Folder.Value;
    }

    /// <summary>Returns another such folder, which also has the shop's image <c>shop/db:1</c>.</summary>
    public static async Task<string> FolderWithPostgresAsync()
    {
        const string Fill = """mkdir -p "$1-postgres" && ln -f "$1"/*.tar "$2/docker.io_shop_db_1.tar" "$1-postgres" """;
        string folder = await FolderAsync();
        await new Shell("env").RunAsync(Fill, folder, await ShopImages.FolderAsync());
        return folder + "-postgres";
    }

    private static async Task<string> BuildAsync()
    {
        string folder = Directory.CreateDirectory(Checkout.PathOf("artifacts/node-image")).FullName;
        string stamp = Path.Combine(folder, ".built");
        string digest = await TestProcess.RunAsync("sha256sum", Programs.Kapell);
        if (File.Exists(stamp) && File.ReadAllText(stamp) == digest)
        {
            return folder;
        }

        File.Delete(stamp);
        foreach (string archive in (string[])["pause.tar", "busybox.tar", "nginx.tar"])
        {
            File.Copy(Path.Combine(Programs.ImagesFolder, archive), Path.Combine(folder, archive), overwrite: true);
        }

        TimeSpan limit = RunLimit.Shorten(Script.DefaultLimit);
        await TestProcess.RunAsync(limit, Programs.Kapell, "images", "build", "--node", Name, "--dir", folder);
        File.WriteAllText(stamp, digest);
        return folder;
    }
}
