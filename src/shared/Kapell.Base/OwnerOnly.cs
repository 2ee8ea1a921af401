namespace Kapell.Base;

/// <summary>Creates files that only their owner can read and write.</summary>
[EditorBrowsable(EditorBrowsableState.Never)]
public static class OwnerOnly
{
    private const UnixFileMode Mode = UnixFileMode.UserRead | UnixFileMode.UserWrite;

    /// <summary>Sets the Unix mode for a newly created file, 0600 by default. On Windows the file inherits its folder's ACL.</summary>
    public static FileStreamOptions Create(FileStreamOptions options, UnixFileMode mode = Mode)
    {
        if (!OperatingSystem.IsWindows())
        {
            options.UnixCreateMode = mode;
        }

        return options;
    }
}
