namespace Kapell.Storage;

/// <summary>Reads the files that a machine may lack. <see cref="File.Exists"/> alone is true for a dangling link.</summary>
[EditorBrowsable(EditorBrowsableState.Never)]
public static class OptionalFile
{
    /// <returns>None if the file is missing, or if the path is empty.</returns>
    public static string[] ReadLines(string path)
    {
        try
        {
            return File.Exists(path) ? File.ReadAllLines(path) : [];
        }
        catch (Exception e) when (e is FileNotFoundException or DirectoryNotFoundException)
        {
            return [];
        }
    }
}
