using System.Runtime.InteropServices;

namespace Kapell.Storage;

/// <summary>Classifies the error codes of failed file operations: errno on Unix, HRESULT on Windows.</summary>
internal static class DiskError
{
    private const int InputOutput = 5;
    private const int NoSpace = 28;
    private const int ReadOnly = 30;
    private const int QuotaExceeded = 122;
    private const int QuotaExceededOnMac = 69;
    private const int InUse = 11; // EAGAIN from flock
    private const int InUseOnMac = 35;
    private const int NotEmpty = 39;
    private const int NotEmptyOnMac = 66;
    private const int WindowsBase = unchecked((int)0x8007_0000);
    private const int WindowsSharingViolation = WindowsBase | 32;
    private const int WindowsHandleDiskFull = WindowsBase | 39;
    private const int WindowsDiskFull = WindowsBase | 112;
    private const int WindowsNotEmpty = WindowsBase | 145;

    /// <param name="number">A Linux errno.</param>
    public static bool IsFull(int number) => number is NoSpace or QuotaExceeded;

    public static bool IsFull(IOException e) =>
        e.HResult is WindowsDiskFull or WindowsHandleDiskFull
        || (!OperatingSystem.IsWindows() && e.HResult is NoSpace or QuotaExceeded)
        || (OperatingSystem.IsMacOS() && e.HResult == QuotaExceededOnMac)
        // On Unix the HResult is the errno, except for the few that have a Windows name.
        || (!OperatingSystem.IsWindows() && Marshal.GetLastSystemError() == NoSpace);

    /// <summary>True if a Linux file system has failed, or has become read-only.</summary>
    public static bool IsBroken(IOException e) => e.HResult is InputOutput or ReadOnly;

    /// <summary>True if deleting a directory failed because it has entries.</summary>
    public static bool IsNotEmpty(IOException e) =>
        e.HResult == (OperatingSystem.IsWindows() ? WindowsNotEmpty : OperatingSystem.IsMacOS() ? NotEmptyOnMac : NotEmpty);

    /// <summary>True if opening a file failed because another process has locked it (a sharing violation).</summary>
    public static bool IsInUse(IOException e) =>
        e.HResult == (OperatingSystem.IsWindows() ? WindowsSharingViolation : OperatingSystem.IsMacOS() ? InUseOnMac : InUse);
}
