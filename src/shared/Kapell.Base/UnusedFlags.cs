namespace Kapell.Base;

/// <summary>Whether a flag acts, has no effect, or is refused.</summary>
[EditorBrowsable(EditorBrowsableState.Never)]
public enum FlagEffect
{
    /// <summary>The flag is implemented.</summary>
    Acts,

    /// <summary>The flag accepts any value and is ignored.</summary>
    None,

    /// <summary>The program refuses to start if the flag has a non-default value.</summary>
    Refused,
}

/// <summary>
/// Declares upstream's flags that Kapell does not implement. The type of the default (bool, int, double, string, TimeSpan or string[])
/// decides how a value is parsed, and the reason becomes the help.
/// </summary>
[EditorBrowsable(EditorBrowsableState.Never)]
public static class UnusedFlags
{
    /// <summary>Declares a flag that is harmless to ignore. <see cref="FlagSet.Notices"/> names it when it is set.</summary>
    public static void NoEffect<T>(this FlagSet flags, string name, T value, string reason)
    {
        Declare(flags, name, value, $"No effect: {reason}.");
        flags.Mark(name, FlagEffect.None, reason);
    }

    /// <summary>Declares an unimplemented flag that would be unsafe to ignore. Only its default is accepted.</summary>
    /// <param name="reason">Why the flag is not supported, and what to do instead.</param>
    public static void Refused<T>(this FlagSet flags, string name, T value, string reason)
    {
        Declare(flags, name, value, $"Refused unless it has its default: {reason}.");
        flags.Mark(name, FlagEffect.Refused, reason);
    }

    private static void Declare<T>(FlagSet flags, string name, T value, string help) => _ = value switch
    {
        bool on => flags.Bool(name, on, help),
        int number => flags.Long(name, number, help),
        double number => flags.Double(name, number, help),
        string text => flags.String(name, text, help),
        TimeSpan duration => flags.Duration(name, duration, help),
        string[] list => (object)flags.List(name, list, help),
        _ => throw new ArgumentException($"--{name}: a flag cannot have a default of this type", nameof(value)),
    };
}
