namespace Kapell.Story.History;

/// <summary>Creates a folder that only its owner can open, because the history holds ConfigMaps in plain text.</summary>
internal static class PrivateFolder
{
    public static void Create(string path)
    {
        if (OperatingSystem.IsWindows())
        {
            Directory.CreateDirectory(path); // the user profile's ACL already keeps other users out
        }
        else
        {
            Directory.CreateDirectory(path, UnixFileMode.UserRead | UnixFileMode.UserWrite | UnixFileMode.UserExecute);
        }
    }
}
