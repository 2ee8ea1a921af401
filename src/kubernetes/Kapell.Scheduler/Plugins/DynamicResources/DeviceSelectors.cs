using System.Text.Json;
using Kapell.Cel;
using Kapell.Machinery;

namespace Kapell.Scheduler.Plugins.DynamicResources;

/// <summary>Evaluates the CEL selectors of device classes and requests. Compiled expressions are cached.</summary>
internal sealed class DeviceSelectors
{
    private const int ProgramsMax = 1000;
    private const long StepsMax = 10_000_000; // generous: the API server has already checked the estimated cost
    private readonly Dictionary<string, CelProgram> _programs = new(StringComparer.Ordinal);

    /// <param name="holder">The class spec or request with the <c>selectors</c>, all of which must match.</param>
    /// <param name="whose">Names the holder in error messages.</param>
    /// <exception cref="DeviceException">An expression does not compile, or fails for this device.</exception>
    public bool Match(JsonElement holder, Device device, string whose)
    {
        int i = 0;
        foreach (string expression in holder.Items("selectors").Select(static s => s.Get("cel").Text("expression")))
        {
            try
            {
                if (Program(expression).Run(new Dictionary<string, Func<object?>> { ["device"] = () => device.Fields }, StepsMax,
                    out _) is not bool matches)
                {
                    throw new CelException("must evaluate to bool");
                }

                if (!matches)
                {
                    return false;
                }
            }
            catch (CelException e)
            {
                throw new DeviceException($"{whose}: selector #{i}: CEL error: {e.Message}");
            }

            i++;
        }

        return true;
    }

    private CelProgram Program(string expression)
    {
        if (!_programs.TryGetValue(expression, out CelProgram? program))
        {
            if (_programs.Count >= ProgramsMax)
            {
                _programs.Clear();
            }

            _programs.Add(expression, program = CelEnvironment.Devices.CompileStored(expression));
        }

        return program;
    }
}
