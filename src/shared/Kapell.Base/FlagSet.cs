using System.Globalization;
using System.Text;

namespace Kapell.Base;

/// <summary>
/// Parses command-line flags as upstream's Go programs do: <c>--name=value</c>, <c>--name value</c> or <c>-name value</c>. A bool flag
/// alone means true and takes a value only after <c>=</c>; <c>--</c> ends the flags. Errors are thrown as <see cref="FlagException"/> with
/// Go's messages.
/// </summary>
[EditorBrowsable(EditorBrowsableState.Never)]
public sealed class FlagSet(string program, string synopsis, FlagWords words = FlagWords.Pflag)
{
    private const string ChoiceKind = "choice";

    private readonly List<Flag> _flags = [];
    private readonly Dictionary<string, Flag> _byName = new(StringComparer.Ordinal);
    private readonly HashSet<string> _named = new(StringComparer.Ordinal);
    private string _group = "";

    /// <summary>The command's name, as shown in the usage line of the help.</summary>
    public string Program => program;

    /// <summary>The positional arguments: everything on the command line that is not a flag.</summary>
    public List<string> Arguments { get; } = [];

    /// <summary>True if <c>--help</c> or <c>-h</c> was given: the caller should print <see cref="Help"/> and exit with 0.</summary>
    public bool HelpWanted { get; private set; }

    /// <summary>Example lines printed at the end of the help.</summary>
    public List<string> Examples { get; } = [];

    /// <summary>Flags declared after this belong to the named group in <see cref="Help"/>.</summary>
    public void Group(string title) => _group = title;

    /// <summary>Declares a string flag with a default value.</summary>
    public FlagValue<string> String(string name, string value, string help) => Add(name, value, help, static s => s, "string");

    /// <summary>Declares a flag whose value must be one of the given choices.</summary>
    public FlagValue<string> Choice(string name, string value, IReadOnlyList<string> choices, string help) =>
        Add(name, value, help, s => choices.Contains(s) ? s : throw new FormatException($"invalid value \"{s}\""), ChoiceKind);

    /// <summary>Declares a boolean flag, which is true when given without a value.</summary>
    public FlagValue<bool> Bool(string name, bool value, string help) => Add(name, value, help, ParseBool, "");

    /// <summary>Declares a 32-bit integer flag.</summary>
    public FlagValue<int> Int(string name, int value, string help) =>
        Add(name, value, help, s => words == FlagWords.Go ? checked((int)GoNumber.ParseSigned(s))
            : int.Parse(s, NumberStyles.AllowLeadingSign, CultureInfo.InvariantCulture), "int");

    /// <summary>Declares a 64-bit integer flag.</summary>
    public FlagValue<long> Long(string name, long value, string help) =>
        Add(name, value, help, s => words == FlagWords.Go ? GoNumber.ParseSigned(s)
            : long.Parse(s, NumberStyles.AllowLeadingSign, CultureInfo.InvariantCulture), "int");

    /// <summary>Declares an unsigned 64-bit integer flag.</summary>
    public FlagValue<ulong> Unsigned(string name, ulong value, string help) =>
        Add(name, value, help, static s => GoNumber.ParseUnsigned(s), "uint");

    /// <summary>Declares an unsigned 32-bit integer flag.</summary>
    public FlagValue<uint> Unsigned32(string name, uint value, string help) =>
        Add(name, value, help, static s => (uint)GoNumber.ParseUnsigned(s, uint.MaxValue), "uint32");

    /// <summary>Declares a floating-point flag.</summary>
    public FlagValue<double> Double(string name, double value, string help) =>
        Add(name, value, help, static s => double.Parse(s, NumberStyles.Float, CultureInfo.InvariantCulture), "float");

    /// <summary>Declares a flag with a Go duration: <c>300ms</c>, <c>1h30m</c>, <c>10s</c>.</summary>
    public FlagValue<TimeSpan> Duration(string name, TimeSpan value, string help) => Add(name, value, help, GoDuration.Parse, "duration");

    /// <summary>
    /// Declares a comma-separated list flag. If it is repeated, the values accumulate with <see cref="FlagWords.Pflag"/>, and the last one
    /// wins with <see cref="FlagWords.Go"/>.
    /// </summary>
    /// <param name="name">The flag's name, without dashes.</param>
    /// <param name="value">The default.</param>
    /// <param name="help">The help text.</param>
    /// <param name="wrongWith">Validates one item: returns the error message, or null.</param>
    public FlagValue<IReadOnlyList<string>> List(string name, IReadOnlyList<string> value, string help,
        Func<string, string?>? wrongWith = null)
    {
        List<string> all = [];
        return Add<IReadOnlyList<string>>(name, value, help, s =>
        {
            if (words == FlagWords.Go)
            {
                all = [];
            }

            string[] named = s.Split(',', StringSplitOptions.RemoveEmptyEntries | StringSplitOptions.TrimEntries);
            if (wrongWith is not null && named.Select(wrongWith).FirstOrDefault(static wrong => wrong is not null) is { } reason)
            {
                throw new FormatException(reason);
            }

            all.AddRange(named);
            return all;
        }, "strings");
    }

    /// <summary>Declares a flag that may be repeated and whose values may contain commas.</summary>
    public FlagValue<IReadOnlyList<string>> Repeated(string name, string help)
    {
        List<string> all = [];
        return Add<IReadOnlyList<string>>(name, [], help, s => all = [.. all, s], "strings");
    }

    /// <summary>
    /// Declares a string flag that takes its value only after <c>=</c>; given alone it is <c>true</c>, like <c>--version</c>.
    /// </summary>
    public FlagValue<string> OptionalText(string name, string help)
    {
        FlagValue<string> value = String(name, "", help);
        _byName[name].StandsAlone = true;
        return value;
    }

    /// <summary>Whether the flag acts, has no effect or is refused.</summary>
    public FlagEffect EffectOf(string name) => _byName[name].Effect;

    /// <summary>The flag's current value as text: its default when it was not set.</summary>
    public string ValueOf(string name) => _byName[name].Current();

    /// <summary>True when the flag's current value is its default, set or not.</summary>
    public bool HasDefault(string name) => ValueOf(name) == DefaultOf(name);

    /// <summary>Returns the flag's default value as text.</summary>
    public string DefaultOf(string name) => _byName[name].DefaultText;

    /// <summary>One log message for each flag that has no effect but was given a non-default value.</summary>
    public IEnumerable<string> Notices => _flags.Where(f => f.Effect == FlagEffect.None && !HasDefault(f.Name))
        .Select(static f => $"--{f.Name} has no effect: {f.Reason}");

    /// <summary>Records that a declared flag is ignored or refused, and why. See <see cref="UnusedFlags"/>.</summary>
    internal void Mark(string name, FlagEffect effect, string reason) => (_byName[name].Effect, _byName[name].Reason) = (effect, reason);

    /// <summary>Adds another name for a declared flag (<c>-w</c> for <c>--write-out</c>). Aliases are not shown in the help.</summary>
    public void Alias(string alias, string name) => _byName.Add(alias, _byName[name]);

    /// <summary>Whether the flag was set, by any of its names and from any source.</summary>
    public bool WasSet(string name) => _byName.TryGetValue(name, out Flag? flag) && flag.Set;

    /// <summary>True if a flag was set by exactly this name, rather than by another of its names.</summary>
    public bool WasNamed(string name) => _named.Contains(name);

    /// <summary>All declared flag names and aliases, for matching environment variables and config file fields.</summary>
    public IEnumerable<string> Names => _byName.Keys;

    /// <summary>Returns the text that the flag was last set to; empty if it was never set.</summary>
    public string TextOf(string name) => _byName[name].Text;

    /// <summary>Returns the kind of value that the flag takes.</summary>
    public FlagKind KindOf(string name) => _byName[name].Kind switch
    {
        "" => FlagKind.Bool,
        "string" => FlagKind.Text,
        ChoiceKind => FlagKind.Choice,
        "strings" => FlagKind.List,
        "duration" => FlagKind.Duration,
        _ => FlagKind.Number,
    };

    /// <summary>Resets every flag to its default.</summary>
    public void Reset()
    {
        _named.Clear();
        foreach (Flag flag in _flags)
        {
            flag.Set = false;
            flag.PutBack();
        }
    }

    /// <summary>Sets a flag from another source (environment, config file). An error names that source.</summary>
    public void SetFromText(string name, string text, string? source = null) => Apply(_byName[name], name, text, source);

    /// <summary>Parses the command line; throws <see cref="FlagException"/> for an unknown flag or an invalid value.</summary>
    public void Parse(IReadOnlyList<string> args)
    {
        for (int i = 0; i < args.Count; i++)
        {
            string arg = args[i];
            if (arg == "--")
            {
                Arguments.AddRange(args.Skip(i + 1));
                return;
            }

            if (arg.Length < 2 || arg[0] != '-')
            {
                Arguments.Add(arg);
                continue;
            }

            string body = arg.StartsWith("--", StringComparison.Ordinal) ? arg[2..] : arg[1..];
            int equals = body.IndexOf('=', StringComparison.Ordinal);
            string name = equals < 0 ? body : body[..equals];
            if (name is "help" or "h")
            {
                HelpWanted = true;
                return;
            }

            // Kubernetes' programs accept an underscore for a dash in a flag's name.
            // Kubernetes: k8s.io/component-base/cli/flag WordSepNormalizeFunc
            if (!_byName.TryGetValue(name, out Flag? flag)
                && !(words == FlagWords.Pflag && _byName.TryGetValue(name.Replace('_', '-'), out flag)))
            {
                throw new FlagException(words == FlagWords.Go ? $"flag provided but not defined: -{name}" : $"unknown flag: --{name}")
                {
                    Meant = Closest.To(name, _byName.Keys) is { } near ? "--" + near : null,
                };
            }

            string? text = equals < 0 ? null : body[(equals + 1)..];
            if (text is null && (flag.IsBool || flag.StandsAlone))
            {
                text = "true";
            }

            if (text is null)
            {
                if (++i >= args.Count)
                {
                    throw new FlagException($"flag needs an argument: {(words == FlagWords.Go ? "-" : "--")}{name}");
                }

                text = args[i];
            }

            Apply(flag, name, text);
        }
    }

    /// <summary>As <see cref="Parse"/>, for a command that takes no arguments. Empty ones pass, as in Kubernetes.</summary>
    public void ParseFlagsOnly(IReadOnlyList<string> args)
    {
        Parse(args);
        if (!HelpWanted && Arguments.Find(static argument => argument.Length > 0) is { } extra)
        {
            bool namesCluster = _byName.ContainsKey("name") && _byName.ContainsKey("data-dir") && !WasSet("name") && !WasSet("data-dir");
            string flag = extra.Contains('/', StringComparison.Ordinal) ? "--data-dir" : "--name";
            throw new FlagException($"unknown argument \"{extra}\"") { Meant = namesCluster ? $"{flag} {extra}" : null };
        }
    }

    /// <summary>Builds the help text: synopsis, usage, flags by group, and examples.</summary>
    public string Help()
    {
        StringBuilder text = new();
        text.Append(synopsis.TrimEnd()).Append("\n\nUsage:\n  ").Append(program).Append(" [flags]\n");
        foreach (IGrouping<string, Flag> group in _flags.GroupBy(f => f.Group))
        {
            text.Append('\n').Append(group.Key.Length == 0 ? "Flags" : group.Key).Append(":\n");
            foreach (Flag flag in group)
            {
                text.Append("  --").Append(flag.Name);
                text.Append(flag.Kind switch { "" => "", ChoiceKind => " string", { } kind => " " + kind }).Append('\n');
                text.Append("        ").Append(flag.Help);
                text.Append(flag.DefaultText.Length == 0 ? "" : $" (default {flag.DefaultText})").Append('\n');
            }
        }

        if (Examples.Count > 0)
        {
            text.Append("\nExamples:\n");
            Examples.ForEach(e => text.Append("  ").Append(e).Append('\n'));
        }

        return text.ToString();
    }

    private void Apply(Flag flag, string name, string text, string? source = null)
    {
        try
        {
            flag.Assign(text);
            flag.Set = true;
            flag.Text = text;
            _named.Add(name);
        }
        catch (Exception e) when (e is FormatException or OverflowException or ArgumentException)
        {
            // For its built-in types, Go's flag package replaces the parser's message with "parse error" or "value out of range".
            string reason = !flag.IsBool && flag.Kind is not ("int" or "uint" or "float" or "duration") ? e.Message
                : e is OverflowException && flag.Kind is not "duration" ? "value out of range"
                : "parse error";
            throw new FlagException(words == FlagWords.Go
                ? flag.IsBool && source is null ? $"invalid boolean value \"{text}\" for -{name}: {reason}"
                    : $"invalid value \"{text}\" for {source ?? "flag -" + name}: {reason}"
                : $"invalid argument \"{text}\" for \"--{name}\" flag: {e.Message}");
        }

        if (flag.Effect == FlagEffect.Refused && !HasDefault(flag.Name))
        {
            throw new FlagException($"--{flag.Name}={text} is refused: {flag.Reason}");
        }
    }

    private static bool ParseBool(string text) => text switch
    {
        "1" or "t" or "T" or "true" or "TRUE" or "True" => true,
        "0" or "f" or "F" or "false" or "FALSE" or "False" => false,
        _ => throw new FormatException($"strconv.ParseBool: parsing \"{text}\": invalid syntax"),
    };

    private FlagValue<T> Add<T>(string name, T value, string help, Func<string, T> parse, string kind)
    {
        FlagValue<T> holder = new(value);
        Flag flag = new(name, _group, help, kind, Show(value), typeof(T) == typeof(bool), text => holder.Value = parse(text),
            () => holder.Value = value, () => Show(holder.Value));
        _flags.Add(flag);
        _byName.Add(name, flag);
        return holder;
    }

    private static string Show<T>(T value) => value switch
    {
        null => "",
        bool b => b ? "true" : "false",
        TimeSpan t => GoDuration.Format(t),
        IReadOnlyList<string> l => string.Join(',', l),
        IFormattable f => f.ToString(null, CultureInfo.InvariantCulture),
        _ => value.ToString() ?? "",
    };

    private sealed record Flag(string Name, string Group, string Help, string Kind, string DefaultText, bool IsBool, Action<string> Assign,
        Action PutBack, Func<string> Current)
    {
        public bool StandsAlone { get; set; }

        public FlagEffect Effect { get; set; }

        public string Reason { get; set; } = "";

        public bool Set { get; set; }

        public string Text { get; set; } = "";
    }
}

/// <summary>The kind of value that a flag takes.</summary>
[EditorBrowsable(EditorBrowsableState.Never)]
public enum FlagKind
{
    /// <summary>Any string.</summary>
    Text,

    /// <summary>True or false.</summary>
    Bool,

    /// <summary>An integer or a floating-point number.</summary>
    Number,

    /// <summary>A Go duration, such as <c>10s</c>.</summary>
    Duration,

    /// <summary>A list of strings.</summary>
    List,

    /// <summary>One of a fixed set of strings.</summary>
    Choice,
}

/// <summary>The Go flag library whose error messages and parsing details a <see cref="FlagSet"/> imitates.</summary>
[EditorBrowsable(EditorBrowsableState.Never)]
public enum FlagWords
{
    /// <summary>spf13/pflag, which Kubernetes' programs use.</summary>
    Pflag,

    /// <summary>Go's standard flag package, which the etcd server uses.</summary>
    Go,
}

/// <summary>The value of one flag, read after <see cref="FlagSet.Parse"/>.</summary>
[EditorBrowsable(EditorBrowsableState.Never)]
public sealed class FlagValue<T>(T value)
{
    /// <summary>The parsed value, or the default if the flag was not set.</summary>
    public T Value { get; internal set; } = value;
}

/// <summary>The command line or configuration is invalid; the message says why.</summary>
[EditorBrowsable(EditorBrowsableState.Never)]
public sealed class FlagException(string message) : Exception(message)
{
    /// <summary>For an unknown flag, the closest known one as a "did you mean" suggestion; otherwise null.</summary>
    public string? Meant { get; init; }
}
