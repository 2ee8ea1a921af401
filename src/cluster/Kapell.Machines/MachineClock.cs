using System.Globalization;
using System.Text;
using Kapell.Storage;

namespace Kapell.Machines;

/// <summary>
/// The clock of a lab machine. A file holds the wall clock's offset from the real time, so that it can jump while processes run. Timers and
/// timestamps stay monotonic, as on a real machine whose date is set.
/// </summary>
internal sealed class MachineClock : TimeProvider
{
    /// <summary>The environment variable that gives a machine's processes the path of the offset file.</summary>
    public const string Variable = "KAPELL_CLOCK_OFFSET_FILE";
    private static readonly TimeSpan ReadEvery = TimeSpan.FromMilliseconds(100);
    private readonly string _file;
    private readonly Lock _lock = new(); // Guards _read and _offset.
    private long _read;
    private TimeSpan _offset;

    private MachineClock(string file)
    {
        _file = file;
        (_read, _offset) = (System.GetTimestamp(), Read(file));
    }

    /// <summary>The clock for this process: the offset clock on a lab machine, otherwise the system's.</summary>
    public static TimeProvider Current { get; } =
        Environment.GetEnvironmentVariable(Variable) is { Length: > 0 } file ? new MachineClock(file) : System;

    /// <summary>Writes an offset file atomically, so that readers see either the old or the new offset.</summary>
    public static void Write(string file, TimeSpan offset) =>
        UnsyncedFile.Replace(file, Encoding.ASCII.GetBytes(offset.Ticks.ToString(CultureInfo.InvariantCulture)), DurableFile.Public);

    /// <inheritdoc/>
    public override DateTimeOffset GetUtcNow()
    {
        lock (_lock)
        {
            if (System.GetElapsedTime(_read) > ReadEvery)
            {
                (_read, _offset) = (System.GetTimestamp(), Read(_file));
            }

            return System.GetUtcNow() + _offset;
        }
    }

    private static TimeSpan Read(string file) => new(long.Parse(File.ReadAllText(file), CultureInfo.InvariantCulture));
}
