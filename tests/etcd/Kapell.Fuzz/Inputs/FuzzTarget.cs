namespace Kapell.Fuzz.Inputs;

/// <summary>An entry point of the product that parses untrusted bytes.</summary>
internal abstract class FuzzTarget(string name)
{
    public string Name => name;

    /// <summary>Valid inputs, which the fuzzer mutates.</summary>
    public abstract IReadOnlyList<byte[]> Corpus { get; }

    /// <summary>The most bytes that an input of the given size may cause to be allocated.</summary>
    public virtual long AllocatedMax(int inputBytes) => (64L << 20) + (inputBytes * 200L);

    /// <summary>The time limit for one input; generous, because it only has to detect hangs.</summary>
    public virtual TimeSpan TimeMax => TimeSpan.FromSeconds(20);

    /// <summary>Processes the input as the product would. Any exception other than a regular refusal is a finding.</summary>
    /// <returns>True if the input was accepted, false if it was refused.</returns>
    public abstract bool Run(byte[] input);

    /// <summary>Mutates an input. Targets with structured input override this.</summary>
    public virtual byte[] Mutate(Mutator mutator, byte[] input) => mutator.Mutate(input, Corpus);
}
