namespace Kapell.TestKit;

/// <summary>A new temporary folder, which is deleted on disposal. Its path is short enough for Unix sockets.</summary>
public sealed class TestFolder : IDisposable
{
    public string Path { get; } = Directory.CreateTempSubdirectory("kapell-test-").FullName;

    public string PathOf(string relative) => System.IO.Path.Combine(Path, relative);

    /// <summary>Writes a file, with its parent folders, and returns its path.</summary>
    public string Write(string relative, string text)
    {
        string file = PathOf(relative);
        Directory.CreateDirectory(System.IO.Path.GetDirectoryName(file)!);
        File.WriteAllText(file, text);
        return file;
    }

    public void Dispose()
    {
        if (!Directory.Exists(Path))
        {
            return;
        }

        // A recursive delete walks into mounts, whose files are not the test's own.
        string name = System.IO.Path.GetFileName(Path);
        string? mount = File.ReadLines("/proc/self/mounts")
            .Select(static line => line.Split(' ')[1])
            .FirstOrDefault(point => point.Contains(name, StringComparison.Ordinal));
        if (mount is not null)
        {
            throw new IOException($"{Path} was not deleted: the test left {mount} mounted.");
        }

        Directory.Delete(Path, recursive: true);
    }
}
