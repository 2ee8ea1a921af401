using System.Text.RegularExpressions;

namespace Kapell.Machinery.Patterns;

/// <summary>A <see cref="PatternSearch"/> as a <see cref="Regex"/>, through the extension points of .NET's source generator.</summary>
internal sealed class RuneRegex : Regex
{
    /// <param name="source">The pattern as its author wrote it.</param>
    /// <param name="groups">The groups' names by number.</param>
    public RuneRegex(string source, Instruction[] code, string[] groups)
    {
        pattern = source;
        internalMatchTimeout = InfiniteMatchTimeout;
        Code = code;
        factory = new Factory(code, groups.Length);
        capsize = groups.Length;
        capslist = groups;
        capnames = [];
        for (int number = groups.Length - 1; number >= 0; number--) // of two groups with one name, the first counts
        {
            capnames[groups[number]] = number;
        }
    }

    public Instruction[] Code { get; }

    private sealed class Factory(Instruction[] code, int groups) : RegexRunnerFactory
    {
        protected override RegexRunner CreateInstance() => new Runner(code, groups);
    }

    private sealed class Runner(Instruction[] code, int groups) : RegexRunner
    {
        protected override void Scan(ReadOnlySpan<char> text)
        {
            // The methods for spans show no groups, which are the costly part of a match.
            if (new PatternSearch(code, runtext is null ? 1 : groups, new StepLimit().Charge).Find(text, runtextpos) is not { } slots)
            {
                return;
            }

            runtextpos = slots[1];
            for (int slot = 0; slot < slots.Length; slot += 2)
            {
                if (slots[slot] >= 0)
                {
                    Capture(slot / 2, slots[slot], slots[slot + 1]);
                }
            }
        }
    }
}
