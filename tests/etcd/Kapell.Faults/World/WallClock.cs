using System.Globalization;

namespace Kapell.Faults.World;

/// <summary>
/// Shifts the wall clock of a running process with libfaketime, which adds an offset from a file to every reading. Linux time namespaces
/// cover only the monotonic and boot-time clocks.
/// </summary>
internal static class WallClock
{
    /// <summary>
    /// Returns the variables to pass to <c>env</c>. The offset is cached for a second, because reading the file on every clock call would
    /// slow the process down. Monotonic clocks and file times are not faked.
    /// </summary>
    public static string Environment(string library, string file) =>
        $"LD_PRELOAD={library} FAKETIME_TIMESTAMP_FILE={file} FAKETIME_CACHE_DURATION=1 FAKETIME_DONT_FAKE_MONOTONIC=1 NO_FAKE_STAT=1";

    /// <summary>Replaces the offset file atomically.</summary>
    public static void Write(string file, TimeSpan offset)
    {
        string next = file + ".next";
        File.WriteAllText(next, string.Create(CultureInfo.InvariantCulture, $"{offset.TotalSeconds:+0;-0;+0}s\n"));
        File.Move(next, file, overwrite: true);
    }
}
