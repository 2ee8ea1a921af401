using System.IO.Enumeration;
using System.Text;
using Kapell.Base;
using Microsoft.Win32.SafeHandles;

namespace Kapell.Storage;

/// <summary>Lists a folder without following its links. .NET follows each, and so hangs on one to a share that is off.</summary>
[EditorBrowsable(EditorBrowsableState.Never)]
public static class FolderNames
{
    /// <summary>Returns the paths of the files, folders and links whose names match a pattern with <c>*</c>.</summary>
    public static string[] Find(string folder, string pattern)
    {
        if (Platform.IsLinux)
        {
            using SafeFileHandle opened = FolderCalls.Open(folder);
            try
            {
                return [.. FolderCalls.List(opened, int.MaxValue).Select(static name => Encoding.UTF8.GetString(name.AsSpan(..^1)))
                    .Where(name => FileSystemName.MatchesSimpleExpression(pattern, name, ignoreCase: false))
                    .Select(name => Path.Combine(folder, name))];
            }
            catch (IOException)
            {
                // The call below throws the exception of the right type.
            }
        }

        return Directory.GetFileSystemEntries(folder, pattern);
    }
}
