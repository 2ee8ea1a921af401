using Kapell.Machines;
using Kapell.Storage;

namespace Kapell.Lab.Keeper;

/// <summary>The folders where labs keep their data: one root per user, with a subfolder for each lab.</summary>
public static class LabFolders
{
    private const int NameMax = 20;

    /// <summary>The folder that holds all labs. The path is short, because macOS limits Unix socket paths to 104 bytes.</summary>
    public static string Root =>
        Environment.GetEnvironmentVariable("XDG_STATE_HOME") is { Length: > 0 } state ? Path.Combine(state, "kapell-lab")
        : OperatingSystem.IsLinux() && Environment.IsPrivilegedProcess && !UserNamespace.IsEntered ? "/var/lib/kapell-lab"
        : Path.Combine(Environment.GetFolderPath(Environment.SpecialFolder.LocalApplicationData,
            Environment.SpecialFolderOption.DoNotVerify), "kapell-lab");

    /// <summary>Returns the folder of the lab with this name.</summary>
    /// <exception cref="LabException">The name is not valid as a folder and host name.</exception>
    public static string Of(string name) =>
        name.Length is > 0 and <= NameMax && name.All(static c => char.IsAsciiLetterLower(c) || char.IsAsciiDigit(c) || c == '-')
            && char.IsAsciiLetterOrDigit(name[0])
            ? Path.Combine(Root, name)
            : throw new LabException($"\"{name}\" is not a valid lab name", $"use lower case letters, digits and '-', at most {NameMax}");

    /// <summary>Returns the sorted names of all labs that have a folder.</summary>
    public static IReadOnlyList<string> Names() =>
        Directory.Exists(Root) ? [.. Directory.EnumerateDirectories(Root).Select(d => Path.GetFileName(d)).Order(StringComparer.Ordinal)]
            : [];

    /// <summary>Creates a lab's folder, accessible only to the current user.</summary>
    public static void Create(string folder)
    {
        try
        {
            // On Windows the user profile's ACL already keeps other users out.
            _ = OperatingSystem.IsWindows() ? Directory.CreateDirectory(folder)
                : Directory.CreateDirectory(folder, UnixFileMode.UserRead | UnixFileMode.UserWrite | UnixFileMode.UserExecute);
        }
        catch (UnauthorizedAccessException)
        {
            throw new LabException($"this user may not create {folder}", "set XDG_STATE_HOME to a folder of yours");
        }
    }

    /// <summary>Deletes a lab's folder, and the root folder too if this was the last lab.</summary>
    public static void Delete(string folder)
    {
        FolderTree.Delete(folder);

        try
        {
            Directory.Delete(Path.GetDirectoryName(folder)!); // a lab's folder is never the root
        }
        catch (IOException)
        {
            // The root folder still holds other labs, or a concurrent "lab down" has already removed it.
        }
    }
}
