using System.Collections.Concurrent;
using System.Globalization;

namespace Kapell.Kubelet.Simulation;

/// <summary>
/// Decides each simulated container's behavior, by precedence: the pod's annotation, the rule for its image, its command (<c>true</c>,
/// <c>false</c>, <c>sleep 5</c>, <c>exit 3</c>). Otherwise it runs forever. May be shared by many nodes and changed at any time.
/// </summary>
public sealed class SimulationRules
{
    /// <summary>The pod annotation that sets the behavior of all its containers; <c>simulation.kapell/NAME</c> sets that of one.</summary>
    public const string Annotation = "simulation.kapell/behavior";

    private const string ContainerAnnotation = "simulation.kapell/";
    private readonly ConcurrentDictionary<string, SimulatedBehavior> _images = new(StringComparer.Ordinal);

    /// <summary>Sets the behavior of containers that use an image, and returns these rules for chaining.</summary>
    /// <param name="image">The image as written in pods, or without its tag to match all tags.</param>
    public SimulationRules ForImage(string image, SimulatedBehavior behavior)
    {
        _images[image] = behavior;
        return this;
    }

    /// <summary>Sets the behavior of containers that use an image from its text form, and returns these rules for chaining.</summary>
    /// <param name="behavior">The behavior in the format of <see cref="SimulatedBehavior.Parse"/>.</param>
    public SimulationRules ForImage(string image, string behavior) => ForImage(image, SimulatedBehavior.Parse(behavior));

    /// <summary>Returns the behavior set for an image, or <see cref="SimulatedBehavior.Forever"/> if no rule matches.</summary>
    public SimulatedBehavior OfImage(string image)
    {
        int colon = image.LastIndexOf(':');
        return _images.TryGetValue(image, out SimulatedBehavior? exact) ? exact
            : colon > image.LastIndexOf('/') && _images.TryGetValue(image[..colon], out SimulatedBehavior? any) ? any
            : SimulatedBehavior.Forever;
    }

    /// <summary>Returns a container's behavior, given its name, image and command and its pod's annotations.</summary>
    /// <exception cref="FormatException">The behavior annotation is invalid.</exception>
    public SimulatedBehavior Of(string container, string image, IEnumerable<string> command,
        IReadOnlyDictionary<string, string> annotations)
    {
        SimulatedBehavior behavior = OfImage(image);
        if (ReferenceEquals(behavior, SimulatedBehavior.Forever))
        {
            behavior = FromCommand([.. command]);
        }

        return annotations.TryGetValue(ContainerAnnotation + container, out string? own) || annotations.TryGetValue(Annotation, out own)
            ? SimulatedBehavior.Parse(own, behavior)
            : behavior;
    }

    private static SimulatedBehavior FromCommand(string[] command)
    {
        // For a shell script, the last command decides the behavior, as in "echo hello; exit 3".
        string last = command is [_, "-c", string script, ..] ? script : string.Join(' ', command);
        string[] words = last.Split([';', '&', '\n'], StringSplitOptions.RemoveEmptyEntries | StringSplitOptions.TrimEntries)
            .LastOrDefault("").Split(' ');
        int Number() => words.Length > 1 && int.TryParse(words[1].TrimEnd('s'), NumberStyles.None, CultureInfo.InvariantCulture, out int n)
            ? n : -1;
        return words[0].Split('/')[^1] switch
        {
            "true" => Ends(TimeSpan.Zero, 0),
            "false" => Ends(TimeSpan.Zero, 1),
            "exit" => Ends(TimeSpan.Zero, Math.Max(0, Number())),
            "sleep" when Number() >= 0 => Ends(TimeSpan.FromSeconds(Number()), 0),
            _ => SimulatedBehavior.Forever,
        };
    }

    private static SimulatedBehavior Ends(TimeSpan after, int code) => new() { RunsFor = after, ExitCode = code };
}
