namespace Kapell.TestKit;

/// <summary>The checkout that the running tests were built in.</summary>
public static class Checkout
{
    public static string Root { get; } = FindRoot();

    public static string PathOf(string relative) => Path.Combine(Root, relative);

    private static string FindRoot()
    {
        for (string? folder = AppContext.BaseDirectory; folder is not null; folder = Path.GetDirectoryName(folder))
        {
            if (File.Exists(Path.Combine(folder, "Kapell.slnx")))
            {
                return folder;
            }
        }

        throw new DirectoryNotFoundException($"Kapell.slnx is in no folder above {AppContext.BaseDirectory}");
    }
}
